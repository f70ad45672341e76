// Package wal reads and writes etcd's write-ahead log and .snap files. It starts no goroutine and does all I/O through
// a disk.Disk.
//
// [Create] and [Open] return a [Log]. [Log.Append] buffers entries and a hard state, and [Log.Sync] makes them durable.
// To shorten the log, call [SaveSnapFile], [Log.AppendSnapshot], [Log.Release] and [Log.Purge], in this order.
// A [Reader] returns committed entries from all segments that are still on disk, concurrently with the Log.
//
// # Segments
//
// A log is a directory of segments named SEQUENCE-INDEX.wal: two 16-digit hex numbers, the segment's sequence number
// and the next entry index at the time of its creation. A segment is preallocated to 64,000,000 zero bytes, locked
// while it is needed, and truncated to its content when the next segment begins. The next segment is prepared as 0.tmp
// or 1.tmp, and renamed only after its predecessor and its own first records are synced. So only the tail of the last
// segment can be torn.
//
// # Frames
//
// A segment is a sequence of frames, each aligned to 8 bytes:
//
//	+-------------+---------------+--------+----------------------+
//	| length (7B) | pad mark (1B) | record | zero padding (0-7B)  |
//	+-------------+---------------+--------+----------------------+
//
// The first 8 bytes are the length word. The length is little endian and covers only the record. The pad mark is 0
// without padding, else 0x80 plus the number of padding bytes. A zero word or the end of the file ends the segment.
//
// # Records
//
// A record is a WALRecord of proto/wal.proto with the fields type, checksum and data, always in this order:
//
//	type          data
//	1 metadata    member ID and cluster ID
//	2 entry       raftpb.Entry; it replaces any earlier entries from its index on
//	3 hard state  raftpb.HardState; the last one counts
//	4 checksum    none; it carries the checksum over from the previous segment
//	5 snapshot    index, term and raftpb.ConfState; valid once a hard state commits its index
//
// The checksum is a running CRC-32C over the data of all records so far, across segments. Every segment begins with a
// checksum record and a metadata record. The first segment continues with a snapshot record at index 0, and every other
// segment with the current hard state.
//
// # Recovery
//
// Reading has three layers: scan.go splits a segment into frames, read.go verifies checksums, and replay.go reduces
// the records to the newest valid snapshot record, the entries after it and the hard state.
//
// An invalid record in the last segment counts as a torn write in three cases:
//
//   - The file ends inside the record.
//   - The record's part of some 512-byte sector is all zeros.
//   - Nothing from the record's offset on resembles a record.
//
// After a torn write, Open copies the segment to NAME.broken and truncates it, unless [SyncPointFile] shows that the
// record had been synced. On a full disk it skips the copy. Open also tolerates corruption in the segments before the
// last snapshot, and an empty segment that never held a record.
//
// Any other invalid record, and any sequence of records that raft cannot have produced, is reported as a [LogDamage]
// and left unchanged. [Salvage] can read past such corruption. A failed read counts neither as a torn write nor as
// corruption: Open returns the disk's error, and writes nothing.
//
// # Snapshot files
//
// TERM-INDEX.snap, again with 16 hex digits each, holds one SnapFile message: an encoded raftpb.Snapshot and its
// CRC-32C. It is written under a temporary name, synced and renamed. Keys are in the database, not in this file.
package wal
