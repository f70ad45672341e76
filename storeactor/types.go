package storeactor

import (
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/mvcc"
)

// Types of the internal packages mvcc, codec, keyspace and dbread, which document their fields and methods.
type (
	// Alarm is one active alarm, with its member and its type.
	Alarm = codec.Alarm
	// KeyspaceQuery is a request for a Keyspace report.
	KeyspaceQuery = keyspace.Query
	// PrefixUse is the space that the keys of one prefix take.
	PrefixUse = keyspace.PrefixUse
	// Keyspace is a report of how much space the keys take, by prefix.
	Keyspace = keyspace.Report
	// PrefixQuota limits the space that the keys of a prefix may take, including their history.
	PrefixQuota = keyspace.PrefixQuota
	// PrefixQuotaUse is a PrefixQuota together with the current usage of its prefix.
	PrefixQuotaUse = keyspace.PrefixQuotaUse
	// RangeChunk is one chunk of a range that is read in several calls at one revision.
	RangeChunk = mvcc.RangeChunk
	// SnapshotInfo is the metadata that a snapshot's database contains.
	SnapshotInfo = dbread.SnapshotInfo
	// DatabaseInfo describes a database that passed its checks.
	DatabaseInfo = dbread.DatabaseInfo
	// State is everything a reader may need of the store at one applied index.
	State = mvcc.State
	// View reads one published state.
	View = mvcc.View
)

// Types of package internal/backend, which documents their fields and methods.
type (
	// PeerSnapshot is the database for a follower: raw bbolt pages, without the checksum that ends a backup.
	PeerSnapshot = backend.PeerSnapshot
	// HashResult is the result of HashKV.
	HashResult = backend.HashResult
	// FileStatus is the backend's report on the disk that holds the database.
	FileStatus = backend.FileStatus
	// CommitLog is the part of the raft log that the store needs. raftactor's client implements it.
	CommitLog = backend.CommitLog
	// Snapshot is the whole database as of one commit, in the format that etcd and its tools open.
	Snapshot = backend.Snapshot
)

// Constants of package internal/backend.
const (
	// SnapshotsOpenMax bounds the snapshots that are waiting, being made or being downloaded. Each of them may take as
	// much disk space as the database.
	SnapshotsOpenMax = backend.SnapshotsOpenMax
)
