package storeactor

import (
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// backendWrite is everything one applied batch changes in the file: it is committed as a whole and in order, together
// with the index of its last entry. Sent by store to backend after publishing; never dropped, never reordered; the
// store keeps the sum of `bytes` under backendBytesOutstandingMax. Immutable once sent.
type backendWrite struct {
	// batch holds the writes of all commands in their order, the scheduled compact revision included.
	batch []proto.BucketWrite
	// index and term are those of the last entry; every entry moves them, also one that wrote nothing.
	index proto.Index
	term  proto.Term
	// confState is the JSON for the meta bucket, nil when unchanged.
	confState []byte
	// membership is the membership after the batch.
	membership *proto.Membership
	// revision is the store's revision after the batch.
	revision proto.Revision
	// bytes is what the write counts for in the credit: keys, values and a fixed share per write.
	bytes int
}

// Size is what the write counts for in the backend's mailbox.
func (w *backendWrite) Size() int { return w.bytes }

// hashRequest asks for the hash of all key records at or below revision (0: the state's revision), as HashKV defines
// it. Sent by store to backend behind all writes of the state, so the backend flushes first and then hashes in a
// worker. Answered once. `revision` has not been checked: ErrCompacted and ErrFutureRevision are the backend's to
// give, by state.Compacted and state.Revision; which records survive is mvcc.HashKeep(state, revision).
type hashRequest struct {
	// whole asks for Hash instead: that of everything in the file. The revision is 0 then.
	whole    bool
	revision proto.Revision
	state    *State
	reply    actors.Reply[HashResult]
}

// Abort answers a hash request that nobody will serve.
func (h *hashRequest) Abort(err error) { h.reply.Fail(err) }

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

// checkpointed says that the file durably holds everything up to index. Sent by backend to store after each commit,
// on the Control lane, never dropped; a later one includes the earlier. The view is handed over with one reference.
type checkpointed struct {
	index    proto.Index
	revision proto.Revision
	view     FileView
	sizes    FileSizes
	// callers asked for what this is the end of. They are answered when the state with the new sizes is published: who has
	// defragmented a full database writes next.
	callers []*defragmentFile
}

// Abort answers for a report that the store did not live to see: what it says is true all the same.
func (c *checkpointed) Abort(error) {
	c.view.Release()
	for _, caller := range c.callers {
		caller.reply.Send(struct{}{})
	}
}

// compactedPhysically says that the deletions of a compaction are done, its finished revision is stored, and what they
// gave up is free, unless somebody still reads it. Sent by backend to store on the Control lane, once per
// mvcc.CompactFile, in their order.
type compactedPhysically struct {
	revision proto.Revision
}

// storeSink is the store as the backend sees it. None of the calls waits.
type storeSink interface {
	checkpointed(c *checkpointed)
	compactedPhysically(c *compactedPhysically)
	// diskFull says that the status has changed to that, so that a store without credit looks again.
	diskFull()
}

// backendClient is the backend as the store sees it. None of the calls waits; because the store keeps its credit, a
// full mailbox is a broken invariant for write and compact.
type backendClient interface {
	write(w *backendWrite)
	compact(c *mvcc.CompactFile)
	hash(r *hashRequest)
	snapshot(m *snapshotFile)
	defragment(m *defragmentFile)
	install(m *installRequest)
	// status is what the backend has published about the file. Callable from any goroutine.
	status() FileStatus
}

// backendHandle is a running backend as Spawn and Client see it; spawnBackend makes it. stop commits what was admitted,
// then ends; it does not close the file.
type backendHandle interface {
	backendClient
	stop(ctx context.Context) error
}

// snapshotFile asks for a copy of the whole file as it is once it holds everything applied before. Sent by store to
// backend behind all writes. Answered once: with a Snapshot that the receiver closes, or an error.
type snapshotFile struct {
	reply actors.Reply[*Snapshot]
	// forPeer marks a snapshot for a follower, as opposed to a backup.
	forPeer bool
	// streamed asks for the snapshot before it is copied.
	streamed bool
	// began is when it was admitted.
	began time.Time
	// claim is who has the right to the answer: claimOpen, claimAnswered or claimAbandoned.
	claim atomic.Int32
}

// Abort answers a snapshot request that nobody will serve.
func (m *snapshotFile) Abort(err error) { m.fail(err) }

// defragmentFile asks for a defragmentation that begins after it was sent. Sent by store to backend; answered once,
// when the file has been replaced, or with the reason why not.
type defragmentFile struct {
	reply actors.Reply[struct{}]
}

// Abort answers a request that nobody will serve.
func (m *defragmentFile) Abort(err error) { m.reply.Fail(err) }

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

// storeMessage is anything the store understands. Batches and requests for the file come on the Normal lane, in the
// order in which they were sent; what the backend reports and the store's own signal come on the Control lane.
type storeMessage interface{ storeMessage() }

// CommitLog is the log as the store needs it; raftactor's client implements it.
type CommitLog interface {
	// ConfirmCommit runs done, in the log's turn, once a synced hard state with commit >= index is on disk, or with the
	// error that keeps the log from saying so. done must only tell.
	ConfirmCommit(index proto.Index, done func(error))
}

// installRequest travels from apply through the store to the backend, behind all earlier writes.
type installRequest struct {
	*proto.Install
	// store receives the installed report.
	store actors.Ref[storeMessage]
	// cacheBytes is the limit of the value cache; the store fills it in.
	cacheBytes int64
}

// installed reports that the snapshot is now the database. The backend sends it on the Control lane, after its last
// report about the old database and before its first about the new one.
type installed struct {
	restored  *mvcc.Restored
	confState []byte
}

// Abort releases the read handle when the store has already stopped.
func (m *installed) Abort(error) { m.restored.View.Release() }

// storeMessage implements storeMessage.
func (*hashRequest) storeMessage() {}

// storeMessage implements storeMessage.
func (*snapshotFile) storeMessage() {}

// storeMessage implements storeMessage.
func (*defragmentFile) storeMessage() {}

// storeMessage implements storeMessage.
func (*checkpointed) storeMessage() {}

// storeMessage implements storeMessage.
func (*compactedPhysically) storeMessage() {}

// storeMessage implements storeMessage.
func (*installRequest) storeMessage() {}

// storeMessage implements storeMessage.
func (*installed) storeMessage() {}
