package backend

import (
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// Write is everything one applied batch changes in the file: it is committed as a whole and in order, together
// with the index of its last entry. Sent by store to backend after publishing; never dropped, never reordered; the
// store keeps the sum of Bytes within its credit, but for its Excess. Immutable once sent.
type Write struct {
	// Batch holds the writes of all commands in their order, the scheduled compact revision included.
	// It is read through mvcc.Records.
	Batch []proto.BucketWrite
	// Records is how many records those are. It may be 0 if each write is one.
	Records int
	// Index and Term are those of the last entry; every entry moves them, also one that wrote nothing.
	Index proto.Index
	Term  proto.Term
	// ConfState is the JSON for the meta bucket, nil when unchanged.
	ConfState []byte
	// Membership is the membership after the batch.
	Membership *proto.Membership
	// Revision is the store's revision after the batch.
	Revision proto.Revision
	// Bytes is what the write counts for in the credit: keys, values and a fixed share per write.
	Bytes int
	// Excess is the part of Bytes that the credit did not cover; see the function Excess.
	Excess int
}

func (w *Write) records() int { return max(w.Records, len(w.Batch)) }

// HashRequest asks for the hash of all key records at or below revision (0: the state's revision), as HashKV defines
// it. Sent by store to backend behind all writes of the state, so the backend flushes first and then hashes in a
// worker. Answered once. `revision` has not been checked: ErrCompacted and ErrFutureRevision are the backend's to
// give, by state.Compacted and state.Revision; which records survive is mvcc.HashKeep(state, revision).
type HashRequest struct {
	// Whole asks for Hash instead: that of everything in the file. The revision is 0 then.
	Whole bool
	// LastCompaction asks that the hash of the last compaction be stored, if it can still be computed. The answer only
	// says that this is done.
	LastCompaction bool
	Revision       proto.Revision
	State          *mvcc.State
	Reply          actors.Reply[HashResult]
	// Left, if set, returns an error once the caller has left, which ends a hash that is not stored. Any goroutine.
	Left func() error
}

// Abort answers a hash request that nobody will serve.
func (h *HashRequest) Abort(err error) { h.Reply.Fail(err) }

// HashResult is the answer to HashKV.
type HashResult struct {
	// Hash is the CRC32-C.
	Hash uint32
	// CompactRevision is the compact revision the hash was made at; -1 when the store was never compacted.
	CompactRevision proto.Revision
	// HashRevision is the revision up to which was hashed.
	HashRevision proto.Revision
	// Revision is the current revision, for the header.
	Revision proto.Revision
}

// Checkpointed says that the file durably holds everything up to index. Sent by backend to store after each commit,
// on the Control lane, never dropped; a later one includes the earlier. The view is handed over with one reference.
type Checkpointed struct {
	Index    proto.Index
	Revision proto.Revision
	View     dbfile.FileView
	Sizes    dbfile.FileSizes
	// Callers asked for what this is the end of. They are answered when the state with the new sizes is published: who has
	// defragmented a full database writes next.
	Callers []*DefragmentFile
}

// Abort answers for a report that the store did not live to see: what it says is true all the same.
func (c *Checkpointed) Abort(error) {
	c.View.Release()
	for _, caller := range c.Callers {
		caller.Reply.Send(struct{}{})
	}
}

// CompactedPhysically says that the deletions of a compaction are done, its finished revision is stored, and what they
// gave up is free, unless somebody still reads it. Sent by backend to store on the Control lane, once per
// mvcc.CompactFile, in their order.
type CompactedPhysically struct {
	Revision proto.Revision
}

// storeSink is the store as the backend sees it. None of the calls waits.
type storeSink interface {
	Checkpointed(c *Checkpointed)
	CompactedPhysically(c *CompactedPhysically)
	// DiskFull says that the status has changed to that, so that a store without credit looks again.
	DiskFull()
}

// Client is the backend as the store sees it. Only Stop waits; because the store keeps its credit, a
// full mailbox is a broken invariant for Write and Compact.
type Client interface {
	Write(w *Write)
	Compact(c *mvcc.CompactFile)
	Hash(r *HashRequest)
	Snapshot(m *SnapshotFile)
	Defragment(m *DefragmentFile)
	Install(m *InstallRequest)
	// Status is what the backend has published about the file. Callable from any goroutine.
	Status() FileStatus
	// Stop commits what was admitted, then ends; it does not close the file.
	Stop(ctx context.Context) error
}

// SnapshotFile asks for a copy of the whole file as it is once it holds everything applied before. Sent by store to
// backend behind all writes. Answered once: with a Snapshot that the receiver closes, or an error.
type SnapshotFile struct {
	Reply actors.Reply[*Snapshot]
	// ForPeer marks a snapshot for a follower, as opposed to a backup.
	ForPeer bool
	// Streamed asks for the snapshot before it is copied.
	Streamed bool
	// Download marks a streamed snapshot of which only the bytes are wanted. It is served on a full disk too.
	Download bool
	// began is when it was admitted.
	began time.Time
	// claim is who has the right to the answer: claimOpen, claimAnswered or claimAbandoned.
	claim atomic.Int32
}

// DefragmentFile asks for a defragmentation that begins after it was sent. Sent by store to backend; answered once,
// when the file has been replaced, or with the reason why not.
type DefragmentFile struct {
	// After is the revision of a compaction that must end first, or 0. It may not have reached the backend yet.
	After proto.Revision
	Reply actors.Reply[struct{}]
}

// Abort answers a request that nobody will serve.
func (m *DefragmentFile) Abort(err error) { m.Reply.Fail(err) }

// FileStatus is what the backend tells of the disk under the file. It is published whenever it changes.
type FileStatus struct {
	// FullSince is when a commit found the disk full; zero while there is space.
	FullSince time.Time
	// Backlog is how many bytes wait for that disk, as the credit counts them.
	Backlog int64
	// StorageVersion is what the file says of its schema, empty while it says nothing.
	StorageVersion string
	// lowered is the last lowering of the cluster version that it takes into account.
	lowered proto.Index
}

// Full reports whether the disk is full.
func (s FileStatus) Full() bool { return !s.FullSince.IsZero() }

// Crowded reports whether so much waits for a full disk that nothing more may be added, not even what frees space.
func (s FileStatus) Crowded() bool { return s.Full() && s.Backlog >= diskFullBacklogMax }

// StoreMessage is anything the store understands. Batches and requests for the file come on the Normal lane, in the
// order in which they were sent; what the backend reports and the store's own signal come on the Control lane.
type StoreMessage interface{ StoreMessage() }

// CommitLog is the log as the store needs it; raftactor's client implements it.
type CommitLog interface {
	// ConfirmCommit runs done, in the log's turn, once a synced hard state with commit >= index is on disk, or with the
	// error that keeps the log from saying so. done must only tell.
	ConfirmCommit(index proto.Index, done func(error))
}

// InstallRequest travels from apply through the store to the backend, behind all earlier writes.
type InstallRequest struct {
	*proto.Install
	// Store receives the installed report.
	Store actors.Ref[StoreMessage]
}

// Installed reports that the snapshot is now the database. The backend sends it on the Control lane, after its last
// report about the old database and before its first about the new one.
type Installed struct {
	Restored  *mvcc.Restored
	ConfState []byte
}

// Abort releases the read handle when the store has already stopped.
func (m *Installed) Abort(error) { m.Restored.View.Release() }

// StoreMessage implements StoreMessage.
func (*HashRequest) StoreMessage() {}

// StoreMessage implements StoreMessage.
func (*SnapshotFile) StoreMessage() {}

// StoreMessage implements StoreMessage.
func (*DefragmentFile) StoreMessage() {}

// StoreMessage implements StoreMessage.
func (*Checkpointed) StoreMessage() {}

// StoreMessage implements StoreMessage.
func (*CompactedPhysically) StoreMessage() {}

// StoreMessage implements StoreMessage.
func (*InstallRequest) StoreMessage() {}

// StoreMessage implements StoreMessage.
func (*Installed) StoreMessage() {}
