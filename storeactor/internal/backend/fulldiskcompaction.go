package backend

import (
	"bytes"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// unblockCompaction lets a compaction free pages while the disk is full.
//
// A compaction may delete nothing until the database holds every entry up to the compaction's own entry. That is
// because a start replays the entries that the database lacks, and those entries must find the keys that they saw the
// first time. But on a full disk, these very entries do not fit. So their commit leaves out the values that the
// compaction is going to delete, and may use the disk space that the member has reserved for this case. Client writes
// would take that space, so they stay rejected until the compaction ends or the disk has dbfile.RegainedBytes free.
func (f *diskFull) unblockCompaction() {
	if f.stuck == nil || f.b.defrag.holdsCommits() {
		return
	}
	changed := f.takeCompaction()
	if !f.reserveReleased && (changed || f.b.compactions.busy()) {
		f.reserveReleased, changed = true, true
		dbfile.DiskOf(f.cfg.File).ReleaseReserve()
	}
	if changed {
		f.pause = diskFullRetryMin
		f.retry()
	}
}

// takeCompaction changes the checkpoint (a commit of applied writes) that waits for disk space, and reports whether it
// has done so. It extends the checkpoint up to the last compaction entry, and drops the values that this compaction
// makes obsolete. If the WAL has not confirmed yet that the entry is durable, takeCompaction only requests that
// confirmation.
func (f *diskFull) takeCompaction() bool {
	plan, at := f.stuck.plan, f.b.core.compactionAt
	if plan == nil || at <= max(f.b.filed.index, plan.compactionAt) {
		return false
	}
	if at > f.b.core.confirmed {
		if f.b.core.asking == 0 && !f.b.core.refused {
			f.b.core.asking = at
			f.b.ask(at)
		}
		return false
	}
	if at > plan.position.index {
		plan = plan.then(f.b.core.takeThrough(at))
	}
	plan.compactionAt = at
	if revision, dropped := plan.dropCompactedValues(); dropped {
		f.b.compactions.forgoHashes(revision)
	}
	f.stuck = f.b.checkpointCommit(plan)
	return true
}

// mayDelete reports whether the next batch of deletions of the compaction d may be committed now. The batch may
// overtake a checkpoint (a commit of applied writes) that waits for disk space, because it may free the pages that the
// checkpoint needs. That is allowed only if the database already records the compaction as scheduled.
func (f *diskFull) mayDelete(d *deletion) bool {
	switch {
	case f.b.defrag.holdsCommits() || f.b.viewEnded():
		return false
	case f.stuck == nil:
		return f.b.filed.index >= d.after
	case f.stuck.plan == nil:
		return false
	}
	stored, err := schema.ReadCompactions(f.b.view)
	mustWrite("read for a compaction", err)
	return stored.Scheduled >= d.request.Revision
}

// tryDeletion commits one batch of a compaction's deletions. If a checkpoint is waiting for disk space and this
// commit fails too, a timer retries the batch.
func (f *diskFull) tryDeletion(c *fileCommit) {
	if f.stuck == nil {
		f.try(c)
	} else if !f.attempt(c) {
		f.b.compactions.armDeletion(f.pause)
	}
}

// releasePending makes an empty commit, after which bbolt can reuse the pages that the previous commit freed. It does
// so only while a compaction is using the reserved disk space.
func (f *diskFull) releasePending() {
	if f.reserveReleased && f.cfg.File.Sizes().Pending > 0 {
		f.attempt(&fileCommit{write: func(dbfile.FileWrite) {}, done: func() { f.b.tellStore() }})
	}
}

// compactionEnded reserves the disk space again that was released for the compaction, and triggers a retry of the
// commit that waits for disk space.
func (f *diskFull) compactionEnded() {
	if !f.reserveReleased {
		return
	}
	f.reserveReleased = false
	if f.stuck == nil {
		f.foundSpace()
		return
	}
	dbfile.DiskOf(f.cfg.File).HoldReserve()
	tellSelf(f.self.Ref(), pagesFreed{})
}

// scheduledIn returns the revision of the last compaction that a batch records.
func scheduledIn(batch []proto.BucketWrite) (revision proto.Revision, found bool) {
	for i := range batch {
		if w := &batch[i]; w.Bucket == proto.BucketMeta && bytes.Equal(w.Key, schema.MetaScheduled) {
			v, _, ok := schema.ParseVersionKey(w.Value)
			revision, found = v.Main, ok
		}
	}
	return revision, found
}

// dropCompactedValues empties those values in the plan (the writes for one commit) that the last compaction among these
// writes will remove. It considers only values whose key changes again within the plan. Nobody can read those values
// once the plan is committed. The records themselves stay, because a starting member counts a key's versions from them.
func (p *checkpointPlan) dropCompactedValues() (compacted proto.Revision, dropped bool) {
	for _, w := range p.writes {
		if revision, found := scheduledIn(w.Batch); found {
			compacted = revision
		}
	}
	changedLater := make(map[string]bool)
	p.writes = slices.Clone(p.writes)
	for i, shared := range slices.Backward(p.writes) {
		own := *shared
		own.Batch, p.writes[i] = slices.Collect(mvcc.Records(own.Batch)), &own
		for j, w := range slices.Backward(own.Batch) {
			v, tombstone, ok := schema.ParseVersionKey(w.Key)
			if w.Bucket != proto.BucketKey || !ok || v.Main > compacted {
				continue
			}
			key := string(schema.KeyOfRecord(w.Value))
			if changedLater[key] && !tombstone && v.Main < compacted {
				own.Batch[j].Value, dropped = codec.WithoutValue(w.Value), true
			}
			changedLater[key] = true
		}
	}
	return compacted, dropped
}
