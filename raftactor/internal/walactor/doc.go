// Package walactor is the actor that owns the WAL. The appends that arrive during one fsync become durable together
// with the next fsync, up to a size limit. The actor also stores snapshots, prepares and deletes segments, and tells
// its Owner how much FreeSpace is left. Package wal has the file formats.
package walactor
