// Package backend is the actor that owns the database. It commits the store's writes once the log has confirmed them,
// deletes what a compaction dropped, hashes, defragments, and makes and installs snapshots.
//
// The store reaches it through a Client and gets its reports as a StoreMessage; protocol.go has both directions. The
// decisions are made by three pure cores: checkpointer, deletion and copier. backend.go has the turn, and
// jobs.go the work that runs beside it.
package backend
