// Package lockqueue decides the steps of one Lock or Campaign call. It is a pure state machine, without a clock, I/O or
// goroutines: a Call gets the Result of one Step and returns the next Step. The gateway and the simulator execute the
// steps.
//
// A lock or an election is a queue of keys under its name, with one key for each lease. The key that was created first
// owns the lock, or leads the election. Once a key is first it stays first, because no later key can have a lower
// create revision.
//
// A key belongs to its lease, not to a call. A client whose call times out retries with the same lease, and the two
// calls may run at the same time on different members. So a call that fails cannot simply delete the key. The other
// call may be waiting with that key, or may have told the client that it owns the lock. The following rules prevent
// such a deletion, and still let a failed waiter withdraw its key, that is, delete it from the queue:
//  1. A call joins the queue once, in one transaction. The transaction creates the key, or rewrites it unchanged if it
//     already exists.
//  2. A call that fails withdraws the key only if the last write to the key was its own, and only in two cases. (a) The
//     key is not first, so no call can have responded that it owns the lock. (b) This call has created the key behind
//     another key, so no other call has joined with it.
//  3. If another call has created the key, this call's write does not count for rule 2 if the caller has left during
//     that write.
//  4. A call whose key has vanished fails. It reports "expired" only if the lease has ended.
//
// For example, call A creates a key through m1 while another client holds the lock. A's client times out, and sends
// call B to m2. A's withdrawal and B's join now race, and the raft log orders them. If B's join comes first, it
// rewrites the key, and A's withdrawal deletes nothing. If A's withdrawal comes first, B creates a new key. If m1 is so
// slow that B joins even before A does, rule 3 keeps A from withdrawing B's key.
//
// Without case (b) of rule 2, a waiter that gives up just as the holder unlocks would block the queue until its lease
// ends.
//
// The reason for rule 4 is that a call cannot tell why its key has vanished. Another call may have acquired the lock
// with that key, and the client may have unlocked since. Joining again would then take the lock for a client that has
// stopped waiting for it.
//
// A key that was first from its creation is never withdrawn. A member that runs another version may grant the lock with
// that key without rewriting it, which rule 2 could not detect. As after any write with an unknown outcome, the client
// must then retry, unlock, or revoke its lease.
//
// If a caller brings no lease, the call grants one. Nobody else has the ID of that lease, so the call revokes it when
// it fails.
package lockqueue
