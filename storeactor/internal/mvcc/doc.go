// Package mvcc is the store's state machine, and the immutable states through which readers see the data.
//
// Restore reads a database and builds the index of its keys. A Machine that is made from that result executes committed
// entries, and collects in an Output what the store has to pass on to others. The Machine also makes the immutable
// State that the store publishes. A View reads one State. The Machine has no clock or goroutine of its own, and never
// writes to the database.
//
// Package storeactor exports State and View, and with them all their methods. So an operation on these types that only
// the store's other packages need is a function instead of a method.
//
// The files, by subject:
//
//   - The machine: execute, state, restore, limits, applymetrics.
//   - Entries: put, deleterange, deleteall, tombstones, txn, lease, alarm, auth, defragnotice.
//   - The index: index, keyindex, keytree, indexbuilder, freeindex, and recent for the changes that are not yet in the
//     database.
//   - Reads: view, rangequery, rangechunk, rangefirst, rangesorted, count, countlog, countmarks, eventsearch, prefetch.
//   - Compaction: compact, removed.
//   - Space in the database: quota, prefixtally, keyspacewalk.
//   - Memory: meter for reads, responsemeter and loans for the responses to writes, eventmeter for watches, applycost
//     and leaseends for deletions.
package mvcc
