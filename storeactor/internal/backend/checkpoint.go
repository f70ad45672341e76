package backend

import (
	"encoding/binary"
	"slices"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// checkpointLimits says when writes must go into the file.
type checkpointLimits struct {
	// interval is how long the oldest write may wait.
	interval time.Duration
	// writes and bytes are how many of each may wait.
	writes, bytes int
}

// checkpointPosition is what the file says about itself after a commit.
type checkpointPosition struct {
	index      proto.Index
	term       proto.Term
	revision   proto.Revision
	confState  []byte            // JSON, carried on from commit to commit
	membership *proto.Membership // nil before the first commit since start
	// storageVersion is the version of the schema, "" while the cluster has none (storageversion.go).
	storageVersion string
}

// checkpointer is the pure core of backend's main duty: it collects what the store sends and says when to ask the log
// and when to commit.
//
// The file may hold index X only when the log has durably stored a hard state with commit >= X:
// otherwise a crash could leave a file that is ahead of the log, and the member would have applied what the cluster may
// still replace. So each commit takes a question and an answer, and holds exactly the writes up to the answered index;
// what arrives in between goes into the next one.
type checkpointer struct {
	limits checkpointLimits
	// waiting holds what is not in the file yet, in order; arrived runs beside it.
	waiting []*Write
	arrived []time.Time
	writes  int
	bytes   int
	// wanted asks for a commit through that index without waiting for a limit.
	wanted proto.Index
	// asking is the index of the question that is out, 0 when none is.
	asking proto.Index
	// confirmed is the highest index the log has confirmed.
	confirmed proto.Index
	// refused says that the last question was refused: the next one waits for the interval, whatever has gathered.
	refused bool
	// compactionAt is the index of the last admitted write that records a compaction.
	compactionAt proto.Index
	// position is that of the last commit.
	position checkpointPosition
}

// checkpointAction is what the shell has to do next.
type checkpointAction uint8

const (
	// checkpointIdle: nothing waits.
	checkpointIdle checkpointAction = iota
	// checkpointLater: come back when the interval is over, or earlier with more writes.
	checkpointLater
	// checkpointAsk: ask the log to confirm the index.
	checkpointAsk
	// checkpointAsked: an answer is awaited.
	checkpointAsked
	// checkpointCommit: take the plan and commit it.
	checkpointCommit
)

// admit takes the next write. Indexes only grow; the first must be above the restored one.
func (c *checkpointer) admit(now time.Time, w *Write) {
	last := c.last()
	actors.Must(w.Index > last, "write at index %d after index %d", w.Index, last)
	c.waiting = append(c.waiting, w)
	c.arrived = append(c.arrived, now)
	c.writes += w.records()
	c.bytes += w.Bytes
	if _, found := scheduledIn(w.Batch); found {
		c.compactionAt = w.Index
	}
}

// last is the index of the newest admitted write, or of the last commit when nothing waits.
func (c *checkpointer) last() proto.Index {
	if n := len(c.waiting); n > 0 {
		return c.waiting[n-1].Index
	}
	return c.position.index
}

// want asks for a commit of everything admitted so far and gives the index that the file will then hold.
func (c *checkpointer) want() proto.Index {
	c.wanted, c.refused = c.last(), false
	return c.wanted
}

// next says what to do now. For checkpointAsk the index is the one to ask for, and the question counts as asked; for
// checkpointLater the duration is how long from now.
func (c *checkpointer) next(now time.Time) (checkpointAction, proto.Index, time.Duration) {
	switch {
	case len(c.waiting) == 0:
		return checkpointIdle, 0, 0
	case c.asking != 0:
		return checkpointAsked, 0, 0
	case c.confirmed >= c.waiting[0].Index:
		return checkpointCommit, 0, 0
	}
	age := now.Sub(c.arrived[0])
	due := c.writes >= c.limits.writes || c.bytes >= c.limits.bytes || c.wanted >= c.waiting[0].Index
	if age < c.limits.interval && (!due || c.refused) {
		return checkpointLater, 0, c.limits.interval - age
	}
	c.asking, c.refused = c.last(), false
	return checkpointAsk, c.asking, 0
}

// answered takes the log's answer. After a refusal (the log is stopping) everything goes on waiting, for a whole
// interval from now, so that the question is not repeated in a circle.
func (c *checkpointer) answered(now time.Time, index proto.Index, err error) {
	actors.Must(c.asking == index, "answer for index %d, asked was %d", index, c.asking)
	c.asking = 0
	if err == nil {
		c.confirmed = max(c.confirmed, index)
		return
	}
	c.wanted, c.refused = 0, true
	for i := range c.arrived {
		c.arrived[i] = now
	}
}

// checkpointPlan is one commit.
type checkpointPlan struct {
	writes   []*Write
	bytes    int
	position checkpointPosition
	// confStateDirty and storageVersionDirty say that the position's confState and storage version go into the file.
	confStateDirty, storageVersionDirty bool
	// compactionAt is the write up to whose compaction obsolete values have been dropped (fulldiskcompaction.go).
	compactionAt proto.Index
}

// then returns one commit for p, which may be nil, and the plan that was taken after it.
func (p *checkpointPlan) then(next *checkpointPlan) *checkpointPlan {
	if p == nil {
		return next
	}
	return &checkpointPlan{
		writes: slices.Concat(p.writes, next.writes), bytes: p.bytes + next.bytes, position: next.position,
		confStateDirty:      p.confStateDirty || next.confStateDirty,
		storageVersionDirty: p.storageVersionDirty || next.storageVersionDirty,
	}
}

// take gives the commit that the confirmed index allows, and counts it as done: a failed commit ends the process.
func (c *checkpointer) take() *checkpointPlan { return c.takeThrough(c.confirmed) }

// takeThrough is take for the writes up to an index.
func (c *checkpointer) takeThrough(index proto.Index) *checkpointPlan {
	n := 0
	for n < len(c.waiting) && c.waiting[n].Index <= index {
		n++
	}
	actors.Must(n > 0, "commit without a confirmed write")
	plan := &checkpointPlan{writes: c.waiting[:n:n], position: c.position}
	for _, w := range plan.writes {
		c.writes -= w.records()
		c.bytes -= w.Bytes
		plan.bytes += w.Bytes
		if w.ConfState != nil {
			plan.position.confState, plan.confStateDirty = w.ConfState, true
		}
		if w.Membership != nil {
			plan.position.membership = w.Membership
			plan.position.storageVersion = raiseStorageVersion(plan.position.storageVersion, w.Membership, c.position.index)
		}
		plan.position.index, plan.position.term = w.Index, w.Term
		plan.position.revision = max(plan.position.revision, w.Revision)
	}
	plan.storageVersionDirty = plan.position.storageVersion != c.position.storageVersion
	// The rest moves into slices of its own: the plan keeps the old ones, and nothing grows for ever at its front.
	c.waiting = append([]*Write(nil), c.waiting[n:]...)
	c.arrived = append([]time.Time(nil), c.arrived[n:]...)
	c.position = plan.position
	return plan
}

// metaWrites are the records that say what the commit holds. They go into the very transaction that holds it.
func (p *checkpointPlan) metaWrites() (writes []proto.BucketWrite) {
	put := func(key, value []byte) {
		writes = append(writes, proto.BucketWrite{Bucket: proto.BucketMeta, Key: key, Value: value})
	}
	put(schema.MetaConsistentIndex, binary.BigEndian.AppendUint64(nil, uint64(p.position.index)))
	if p.position.term != 0 {
		put(schema.MetaTerm, binary.BigEndian.AppendUint64(nil, uint64(p.position.term)))
	}
	if p.confStateDirty {
		put(schema.MetaConfState, p.position.confState)
	}
	if p.storageVersionDirty {
		put(schema.MetaStorageVersion, []byte(p.position.storageVersion))
	}
	return writes
}
