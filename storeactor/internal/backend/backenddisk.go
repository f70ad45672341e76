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

// diskFull is the state of a disk without space.
type diskFull struct {
	since time.Time // zero: there is space
	pause time.Duration
	// digging says that the reserve has been released for a compaction.
	digging bool
}

// held reports whether nothing may be written now: a commit waits for space, or the last round of a defragmentation
// copies.
func (b *backend) held() bool { return b.stuck != nil || b.copying.last() }

// try writes a commit. When the disk is full it becomes stuck: nothing has changed in the file, no other checkpoint is
// written before it, and it is tried again. The log has what it holds, and readers have it from memory.
func (b *backend) try(c *fileCommit) {
	actors.Must(b.stuck == nil, "a commit overtakes one that waits for space")
	if !b.attempt(c) {
		b.stuck = c
	}
}

func (b *backend) attempt(c *fileCommit) bool {
	w := b.begin(c.bytes)
	c.write(w)
	stats, err := w.Commit()
	if errors.Is(err, dbfile.ErrDiskFull) {
		b.foundFull(err)
		if c.shrink != nil {
			c.shrink()
		}
		if b.viewEnded() { // begin cut all handles off; readers and copies must not wait for space to get another one
			b.renewView()
			b.tellStore()
		}
		return false
	}
	mustWrite("commit", err)
	b.metrics.committed(stats)
	if b.stuck == nil || b.stuck == c {
		b.stuck = nil
		b.foundSpace()
	}
	b.renewView()
	c.done()
	return true
}

// retryCommit tries the stuck commit again, when its time has come and no copy is at its last round.
func (b *backend) retryCommit() {
	if b.stuck == nil || b.copying.last() {
		return
	}
	if !b.attempt(b.stuck) {
		b.releasePending()
	}
}

// foundFull says so once, and comes back later.
func (b *backend) foundFull(err error) {
	if b.full.since.IsZero() {
		b.full.since, b.full.pause = b.self.Now(), diskFullRetryMin
		b.cfg.Logger.Error().Err(err).Int64("current-db-size-bytes", b.cfg.File.Sizes().Total).
			Msg("no space left on the disk of the database file: writes are refused until there is space again; reads go " +
				"on, and what was acknowledged is in the log")
		b.tellStatus(FileStatus{FullSince: b.full.since})
		b.cfg.Store.DiskFull()
	} else {
		b.full.pause = min(2*b.full.pause, diskFullRetryMax)
	}
	if !b.self.Armed(timerDiskFull) {
		b.self.Arm(timerDiskFull, b.full.pause, diskFullDue{})
	}
}

// foundSpace fills the reserve and ends the state, unless a compaction still needs all the space there is.
func (b *backend) foundSpace() {
	if b.full.digging && dbfile.DiskFree(b.cfg.File) < diskRegainedBytes {
		return
	}
	dbfile.ReserveOf(b.cfg.File).HoldReserve()
	if b.full.since.IsZero() {
		return
	}
	b.cfg.Logger.Info().Str("full-for", b.self.Now().Sub(b.full.since).String()).
		Msg("there is space again on the disk of the database file: writes are accepted")
	b.full = diskFull{}
	b.tellStatus(FileStatus{})
}

// turnAway answers those who wait for a commit that may never come, and publishes how much waits.
func (b *backend) turnAway() {
	if b.full.since.IsZero() {
		return
	}
	backlog := int64(b.core.bytes)
	if b.stuck != nil {
		backlog += b.stuck.bytes
		for _, h := range b.hashes {
			h.request.Reply.Fail(dbfile.ErrDiskFull)
		}
		for _, s := range b.snapshots {
			b.snapshotWithBacklog(s)
		}
		b.hashes, b.snapshots = nil, nil
	}
	b.tellStatus(FileStatus{FullSince: b.full.since, Backlog: backlog})
}
