// Package mvcc is the store's state machine, and what readers see of it.
//
// Restore reads a database into an index. A Machine made from that executes committed entries, collects what others
// must be told in an Output, and makes the immutable State that is published. A View reads one State. The Machine has
// no clock or goroutine, and never writes the database.
//
// State and View are public through package storeactor. What only the store's other packages need of
// them is therefore a function, not a method.
package mvcc
