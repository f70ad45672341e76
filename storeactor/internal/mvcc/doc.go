// Package mvcc is the store's state machine, and what readers see of it.
//
// Restore reads a database into an index. A Machine made from that executes committed entries, collects what others
// must be told in an Output, and makes the immutable State that is published. A View reads one State. The Machine has
// no clock or goroutine, and never writes the database.
//
// State and View are public through package storeactor. What only the store's other packages need of
// them is therefore a function, not a method.
//
// The files, by subject:
//
//   - The machine: execute, state, restore, limits, applymetrics.
//   - Entries: put, deleterange, deleteall, tombstones, txn, lease, alarm, auth, defragnotice.
//   - The index: index, keyindex, keytree, indexbuilder, freeindex, and recent for what the database lacks.
//   - Reads: view, rangequery, rangechunk, rangefirst, count, countlog, countmarks, eventsearch, prefetch.
//   - Compaction: compact, removed.
//   - Space in the database: quota, prefixtally, keyspacewalk.
//   - Memory: meter for reads, answermeter for writes, eventmeter for watches, applycost and leaseends for deletions.
package mvcc
