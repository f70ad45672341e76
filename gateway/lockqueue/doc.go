// Package lockqueue decides the steps of one Lock or Campaign call. It is a pure core: a Call gets the Result of one
// Step and returns the next, without a clock, I/O or goroutines. The gateway and the simulator execute the steps.
//
// Each lease has one key in the queue of a name. The key that was created first owns the lock, or leads. Once a key is
// first it stays first, because no later key can have a lower create revision.
//
// The key belongs to the lease, not to a call. A client that times out asks again with the same lease, and the two
// calls may run at once on different members. So a call that fails cannot simply delete the key: the other may wait
// with it, or have answered that it owns the lock. These rules prevent that, and still let a waiter leave the queue.
//
//  1. A call joins the queue once, in one transaction. That creates the key, or rewrites it unchanged if it exists.
//  2. A call that fails withdraws the key only if it knows that it has written it last, and only in two cases:
//     (a) The key is not first. Then no call can have answered that it owns the lock.
//     (b) This call has created the key behind another one. Then no other call has joined.
//  3. A write to a key that the call has found does not count for rule 2 if the caller has left meanwhile.
//  4. A call whose key has vanished fails. It answers "expired" only if the lease has ended.
//
// Suppose call A creates a key through m1 while a rival holds the lock. A's client times out, and sends call B to m2.
// A's withdrawal and B's join now race, and the log orders them. If the join wins, the withdrawal deletes nothing.
// Otherwise B creates a new key. If m1 is so slow that B joins before A does, rule 3 keeps A from withdrawing B's key.
//
// Without (b), a waiter that leaves just as the holder unlocks would block the queue until its lease ends.
//
// A call cannot tell why its key has vanished. Another call may have answered with it, and the client may have
// unlocked. To join again would take the lock for a client that no longer listens.
//
// A key that is first from its creation is never withdrawn, because other versions answer with it without a rewrite.
// As after any write with an unknown outcome, the client must ask again, unlock or revoke. A lease that was granted for
// the call is known to nobody else, so a call that fails revokes it.
package lockqueue
