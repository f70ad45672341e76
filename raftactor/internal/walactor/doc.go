// Package walactor is the actor that owns the WAL. It makes whatever arrived during one fsync durable with the next,
// stores snapshots, prepares and deletes segments, and tells its Owner how much FreeSpace is left. Package wal has the
// file formats.
package walactor
