package backend

import (
	"errors"
	"time"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
)

// fileCommit is one transaction on the file, kept until it is in.
type fileCommit struct {
	// plan is set for a checkpoint.
	plan *checkpointPlan
	// bytes is what it writes, for the address space.
	bytes int64
	// write puts everything into a transaction. It may run more than once.
	write func(w dbfile.FileWrite)
	// shrink, if set, makes the next write smaller after the disk was found full.
	shrink func()
	// done runs once, when the file holds it and the backend's handle shows it.
	done func()
}

// diskFull makes the commits, and keeps the one that finds the disk full. That commit has changed nothing: it is tried
// again until there is space, and only a compaction may pass it (fulldiskcompaction.go). Any other failed commit ends
// the process, because after a failed fsync nobody knows what the database holds.
type diskFull struct {
	part
	// stuck is the commit that found the disk full, nil when there is none.
	stuck *fileCommit
	since time.Time     // zero: there is space
	pause time.Duration // before the next try
	// reserveReleased says that the reserve has been released for a compaction.
	reserveReleased bool
}

// waiting reports whether a commit waits for space.
func (f *diskFull) waiting() bool { return f.stuck != nil }

// drop forgets the database that an install replaces.
func (f *diskFull) drop() { f.stuck, f.reserveReleased = nil, false }

// restoreReserve takes the reserve again, unless a compaction has it.
func (f *diskFull) restoreReserve() {
	if !f.reserveReleased {
		dbfile.DiskOf(f.cfg.File).HoldReserve()
	}
}

// held reports whether nothing may be written now: a commit waits for space, or the last round of a defragmentation
// copies.
func (b *backend) held() bool { return b.disk.waiting() || b.defrag.holdsCommits() }

// try writes a commit. When the disk is full it becomes stuck: nothing has changed in the file, no other checkpoint is
// written before it, and it is tried again. The log has what it holds, and readers have it from memory.
func (f *diskFull) try(c *fileCommit) {
	actors.Must(f.stuck == nil, "a commit overtakes one that waits for space")
	if !f.attempt(c) {
		f.stuck = c
	}
}

func (f *diskFull) attempt(c *fileCommit) bool {
	w := f.b.begin(c.bytes)
	c.write(w)
	stats, err := w.Commit()
	if errors.Is(err, dbfile.ErrDiskFull) {
		f.foundFull(err)
		if c.shrink != nil {
			c.shrink()
		}
		if f.b.viewEnded() { // begin cut all handles off; readers and copies must not wait for space to get another one
			f.b.renewView()
			f.b.tellStore()
		}
		return false
	}
	mustWrite("commit", err)
	f.metrics.committed(stats)
	if f.stuck == nil || f.stuck == c {
		f.stuck = nil
		f.foundSpace()
	}
	f.b.renewView()
	c.done()
	return true
}

// retry tries the stuck commit again, when its time has come and no copy is at its last round.
func (f *diskFull) retry() {
	if f.stuck == nil || f.b.defrag.holdsCommits() {
		return
	}
	if !f.attempt(f.stuck) {
		f.releasePending()
	}
}

// foundFull says so once, and comes back later.
func (f *diskFull) foundFull(err error) {
	if f.since.IsZero() {
		f.since, f.pause = f.self.Now(), diskFullRetryMin
		f.cfg.Logger.Error().Err(err).Int64("current-db-size-bytes", f.cfg.File.Sizes().Total).
			Msg("no space left on the disk of the database file: writes are refused until there is space again; reads go " +
				"on, and what was acknowledged is in the log")
		f.b.tellStatus(FileStatus{FullSince: f.since})
		f.cfg.Store.DiskFull()
	} else {
		f.pause = min(2*f.pause, diskFullRetryMax)
	}
	if !f.self.Armed(timerDiskFull) {
		f.self.Arm(timerDiskFull, f.pause, diskFullDue{})
	}
}

// foundSpace fills the reserve and ends the state, unless a compaction still needs all the space there is.
func (f *diskFull) foundSpace() {
	if f.reserveReleased && dbfile.DiskOf(f.cfg.File).DiskFree() < dbfile.RegainedBytes {
		return
	}
	dbfile.DiskOf(f.cfg.File).HoldReserve()
	if f.since.IsZero() {
		return
	}
	f.cfg.Logger.Info().Str("full-for", f.self.Now().Sub(f.since).String()).
		Msg("there is space again on the disk of the database file: writes are accepted")
	f.since, f.pause, f.reserveReleased = time.Time{}, 0, false
	f.b.tellStatus(FileStatus{})
}

// turnAway answers those who wait for a commit that may never come, and publishes how much waits.
func (f *diskFull) turnAway() {
	if f.since.IsZero() {
		return
	}
	backlog := int64(f.b.core.bytes)
	if f.stuck != nil {
		backlog += f.stuck.bytes
		f.b.hashes.failWaiting(dbfile.ErrDiskFull)
		f.b.snapshots.extendWaiting()
	}
	f.b.tellStatus(FileStatus{FullSince: f.since, Backlog: backlog})
}
