// Package backend is the actor that owns the database file. It commits the store's writes once the raft log has
// confirmed that they are durable. It also deletes the records that a compaction has removed, computes hashes,
// defragments, and makes and installs snapshots.
//
// The store sends to the backend through a Client, and gets the backend's reports as StoreMessage values. protocol.go
// has the messages of both directions. The decisions are made by three types: checkpointer for commits, deletion for
// compactions, and copier for defragmentations. backend.go has the actor's message handling, and jobs.go starts the
// work that runs in the background.
package backend
