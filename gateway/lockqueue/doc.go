// Package lockqueue decides the steps of one Lock or Campaign call. It is a pure core: a Call gets the Result of one
// Step and returns the next, without a clock, I/O or goroutines. The gateway and the simulator execute the steps.
//
// Each lease has one key in the queue of a name. The key that was created first owns the lock, or leads. Once a key is
// first it stays first, because no later key can have a lower create revision.
//
// The key belongs to the lease, not to a call. A client that times out asks again with the same lease, and the two
// calls may run at once on different members. So a call that fails cannot simply delete the key: the other may have
// answered that the lease owns the lock. These rules prevent that, and still let a waiter that has left out of the way.
//
//  1. A call joins the queue by creating the key, unless it exists. The same transaction looks ahead.
//  2. A call that fails withdraws the key in one transaction, which deletes it only in two cases:
//     (a) The key is not first. Then no call can have answered that it owns the lock.
//     (b) This call has created the key behind another one, and its version is still 1.
//  3. A call that has found the key rules (b) out before it answers. If the key was created behind another one and has
//     version 1, the call rewrites it unchanged. If the history that would tell is compacted, it rewrites it too.
//  4. A call whose key has vanished answers "expired" only if the lease has ended. Otherwise it joins again, unless
//     it has created that key and nobody who was ahead is left. Then it fails.
//
// Suppose call A creates a key through m1 while a rival holds the lock. A's client times out, and call B finds the key
// through m2. The rival unlocks. A's withdrawal and B's rewrite now race, and the log orders them. If the rewrite wins,
// the version is 2, the withdrawal deletes nothing, and B answers. Otherwise B finds no key, and joins again.
//
// Without (b), a waiter that leaves just as the holder unlocks would block the queue until its lease ends.
//
// The exception in rule 4 is for a member that has missed the turn. Suppose m1 freezes while call A waits there. The
// client asks again at m2, gets the lock and unlocks it. If A joined again when m1 wakes, it would take the lock for a
// client that no longer listens. A call that has only found its key must join again: the creator may have withdrawn it.
//
// A key that is first from its creation is never withdrawn. Otherwise every repeated Lock would need the rewrite, which
// etcd does not make. As after any write with an unknown outcome, the client must ask again, unlock or revoke. A lease
// that was granted for the call is known to nobody else, so a call that fails revokes it.
package lockqueue
