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
	// Alarm is one raised alarm: which member, which kind.
	Alarm = codec.Alarm
	// KeyspaceQuery asks which prefixes take the space.
	KeyspaceQuery = keyspace.Query
	// PrefixUse is what the keys of one prefix take.
	PrefixUse = keyspace.PrefixUse
	// Keyspace is a report of which prefixes take the space.
	Keyspace = keyspace.Report
	// PrefixQuota limits what the keys of a prefix may take, history included.
	PrefixQuota = keyspace.PrefixQuota
	// PrefixQuotaUse is such a quota and its use.
	PrefixQuotaUse = keyspace.PrefixQuotaUse
	// RangeChunk is a piece of a range that is read bit by bit at one revision.
	RangeChunk = mvcc.RangeChunk
	// SnapshotInfo is what a database says about itself.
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
	// HashResult is the answer to HashKV.
	HashResult = backend.HashResult
	// FileStatus is what the backend tells of the disk under the file.
	FileStatus = backend.FileStatus
	// CommitLog is the log as the store needs it; raftactor's client implements it.
	CommitLog = backend.CommitLog
	// Snapshot is the whole database as of one commit, in the format that etcd and its tools open.
	Snapshot = backend.Snapshot
)

// Constants of package internal/backend.
const (
	// SnapshotsOpenMax bounds the snapshots that wait, are being made, or are being downloaded: each may take as much
	// disk as the database.
	SnapshotsOpenMax = backend.SnapshotsOpenMax
)
