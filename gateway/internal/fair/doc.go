// Package fair makes calls wait their turn while the member is busy, so that one greedy client delays only itself.
//
// # Gates
//
// Raft and Go's scheduler serve calls in order of arrival. If client A sends 10,000 puts at once, one put of client B
// would wait for all of them. So a call must first pass a gate, which is a weighted semaphore with a fair queue. The
// gate lets in only as much work as keeps the member busy. The other puts of A wait in the gate's queue, where B's put
// can overtake them.
//
// The client that has been charged least goes next. Among that client's connections, the connection that has been
// charged least goes next. The calls of one client on one connection keep their order. So that no call starves, half of
// the work passes in order of arrival. The queue is the mailbox of the gate's actor, and actors.Fair has the details.
// While capacity is free and no call waits, a call passes with two atomic operations and the actor sleeps.
//
// # Weight and cost
//
// A call's weight is the part of the gate's capacity that the call holds until it ends. A call's cost is what its
// client is charged, and decides who goes next. Weight and cost differ because each gate protects a different resource:
//
//	gate     calls                          weight                     capacity
//	writes   writes of keys and leases      the store's expected time  follows the delay of writes; see window
//	uploads  writes above 4 KiB             bytes                      8 MiB
//	reads    single keys, pieces of ranges  the expected cost          1.2 ms for each processor
//	scans    reads that may take long       1                          2 to 4; see Gates.Scan
//
// The cost of a range is not known before it has run. So a call is charged an estimate when it passes, and the
// difference when it ends. If a range was expected to cost 0.5 ms and cost 40 ms, its client is charged another
// 39.5 ms. A call that finds the gate free is not charged, because it has taken nothing from other clients.
//
// # Waking the actor
//
// One call could end just as another begins to wait, and each could miss the other. To prevent that, an ending call
// frees its weight before it reads the number of waiting calls. The first waiting call raises that number before it
// wakes the actor, which then reads the free capacity. Whichever call comes first, the actor sees both changes.
package fair
