package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// defragmenter runs one defragmentation at a time, each round as a job.
type defragmenter struct {
	part
	run     *defragmentation  // nil when none is under way
	callers []*DefragmentFile // wait for the next one
}

func (d *defragmenter) busy() bool { return d.run != nil }

// holdsCommits reports whether the last round copies, during which nothing may be written.
func (d *defragmenter) holdsCommits() bool { return d.run.last() }

// holdsDeletions reports whether a compaction has to wait for the next round, because no more deletions can be
// remembered.
func (d *defragmenter) holdsDeletions() bool {
	return d.run != nil && d.run.deletedBytes >= copyDeletionsMax
}

// stop answers all callers.
func (d *defragmenter) stop() { d.failCallers(actors.ErrStopped) }

func (d *defragmenter) failCallers(err error) {
	if d.run != nil {
		d.callers = append(d.run.callers, d.callers...)
		d.run.callers = nil
	}
	for _, c := range d.callers {
		c.Reply.Fail(err)
	}
	d.callers = nil
}

// defragmentation is one run: rounds of copying in a job, each over a handle of its own, beside all other work. When
// a round was short, or there were many, the last one copies while no commit is made; then the copy takes the place of
// the file. Puts go on all the time, because the file is behind memory: the store's credit bounds what gathers
// meanwhile.
type defragmentation struct {
	callers []*DefragmentFile
	started time.Time
	before  dbfile.FileSizes
	rounds  int
	// final says that the round under way is the last one, since when no commit is made.
	final time.Time
	// copier belongs to the job while a round is under way.
	copier *copier
	// deleted are the keys of the records that compactions deleted since the handle of the round under way was opened.
	deleted      [][]byte
	deletedBytes int
}

// last reports whether the last round is under way. A nil defragmentation is none.
func (d *defragmentation) last() bool { return d != nil && !d.final.IsZero() }

// forget remembers what a compaction deleted.
func (d *defragmentation) forget(writes []proto.BucketWrite) {
	if d == nil {
		return
	}
	for i := range writes {
		if w := &writes[i]; w.Delete && w.Bucket == proto.BucketKey {
			d.deleted = append(d.deleted, w.Key)
			d.deletedBytes += len(w.Key)
		}
	}
}

// roundCopied is the job's report of one round.
type roundCopied struct {
	took time.Duration
	// renamed says that the copy has the name of the file; with an error nobody knows what a crash would leave.
	renamed bool
	// cutShort says that the round ended early, for lack of space.
	cutShort bool
	err      error
}

// admit queues a caller for the next run.
func (d *defragmenter) admit(m *DefragmentFile) {
	waiting := len(d.callers)
	if d.run != nil {
		waiting += len(d.run.callers)
	}
	switch {
	case d.b.stopping:
		m.Reply.Fail(actors.ErrStopped)
	case waiting >= defragmentationsWaitingMax:
		m.Reply.Fail(ErrDefragmentationsWaiting)
	default:
		d.callers = append(d.callers, m)
		if d.mustWait(m) {
			d.b.compactions.shortenPause()
		}
	}
}

// mayBegin reports whether the compaction before a call has ended. Scripts compact and defragment without a pause, and
// an earlier copy would keep the history that they want to free. A call does not wait for a compaction that cannot
// commit, because the smaller file may be what frees the disk.
func (d *defragmenter) mayBegin(m *DefragmentFile) bool {
	return m.After <= max(d.b.compactions.finished, 0) || d.b.disk.waiting() || d.b.core.refused
}

func (d *defragmenter) mustWait(m *DefragmentFile) bool { return !d.mayBegin(m) }

func (d *defragmenter) awaitsCompaction() bool { return slices.ContainsFunc(d.callers, d.mustWait) }

// advance begins a run for all who may. One that is under way does not answer for them: they may have deleted
// something since it began, and expect the space back.
func (d *defragmenter) advance() {
	if d.run != nil || !slices.ContainsFunc(d.callers, d.mayBegin) || d.b.viewEnded() || d.b.stopping {
		return
	}
	callers := slices.DeleteFunc(slices.Clone(d.callers), d.mustWait)
	d.run = &defragmentation{callers: callers, started: d.self.Now(), before: d.cfg.File.Sizes()}
	d.run.copier = &copier{}
	file := d.cfg.File
	d.run.copier.littleSpace = func() bool { return dbfile.DiskOf(file).DiskFree() < dbfile.CopyHeadroomBytes }
	d.callers = slices.DeleteFunc(d.callers, d.mayBegin)
	d.metrics.defragInflight.Set(1)
	d.cfg.Logger.Info().Int64("current-db-size-bytes", d.run.before.Total).
		Int64("current-db-size-in-use-bytes", d.run.before.InUse).Msg("defragmenting")
	d.startRound()
}

// startRound starts the job of the next round.
func (d *defragmenter) startRound() {
	run := d.run
	view, err := d.cfg.File.View()
	mustWrite("view", err)
	run.rounds++
	job := &copyJob{environment: d.environment, copier: run.copier, view: view, deleted: run.deleted, last: run.last()}
	run.deleted, run.deletedBytes = nil, 0
	d.b.startJob(jobDefragment, job.run)
}

// copied takes the report of a round, and goes on with the next one or ends the run.
func (d *defragmenter) copied(m *roundCopied) {
	run := d.run
	if m.renamed && m.err != nil {
		mustWrite("replace the file by its defragmented copy", m.err)
	}
	if m.err == nil && !m.renamed {
		if m.cutShort {
			dbfile.DiskOf(d.cfg.File).ReleaseReserveForCopy()
		}
		if m.cutShort || m.took <= copyRoundShort || run.rounds+1 >= copyRoundsMax {
			run.final = d.self.Now()
			run.copier.littleSpace = nil
		}
		d.startRound()
		return
	}
	d.run = nil
	d.metrics.defragInflight.Set(0)
	if m.err != nil && run.last() {
		d.b.disk.restoreReserve() // before a commit takes what was released for the copy
	}
	if errors.Is(m.err, errSuperseded) {
		d.callers = append(run.callers, d.callers...) // the next run defragments the new database
		if run.last() {
			d.b.disk.retry() // it waited for this round
		}
		return
	}
	if m.err != nil {
		err := fmt.Errorf("defragmentation failed, the database file is as it was: %w", m.err)
		d.cfg.Logger.Warn().Err(m.err).Str("took", d.self.Now().Sub(run.started).String()).
			Msg("defragmentation failed; the database file is as it was, the copy is deleted")
		for _, c := range run.callers {
			c.Reply.Fail(err)
		}
		d.b.disk.retry() // it waited for the last round
		return
	}
	d.replacedFile(run)
}

// replacedFile goes over to the new file. The old one takes disk until the last handle on it is released or too old.
func (d *defragmenter) replacedFile(run *defragmentation) {
	d.b.snapshots.detach()
	d.b.renewView()
	d.b.tellStore(run.callers...)
	now, sizes := d.self.Now(), d.cfg.File.Sizes()
	d.metrics.defrag.Observe(now.Sub(run.started).Seconds())
	d.cfg.Logger.Info().
		Str("took", now.Sub(run.started).String()).
		Str("commits-paused-for", now.Sub(run.final).String()).
		Int("rounds", run.rounds).
		Int64("records", run.copier.records).
		Int64("current-db-size-bytes-diff", sizes.Total-run.before.Total).
		Int64("current-db-size-bytes", sizes.Total).
		Str("current-db-size", SizeText(sizes.Total)).
		Int64("current-db-size-in-use-bytes", sizes.InUse).
		Str("current-db-size-in-use", SizeText(sizes.InUse)).
		Msg("finished defragmenting")
	d.b.disk.retry() // the smaller file may have made the space
}

// copyJob is the job of one round.
type copyJob struct {
	*environment
	copier  *copier
	view    dbfile.FileView // one reference
	deleted [][]byte
	last    bool
}

func (j *copyJob) run(ctx context.Context) backendMessage {
	j.copier.rest = j.pacer(ctx)
	if j.last { // commits wait for it, so it does not pause
		j.copier.rest = func() error {
			actors.Progress(ctx)
			return context.Cause(ctx)
		}
	}
	start := j.self.Now()
	report := &roundCopied{}
	if report.err = j.copy(); report.err == nil && j.last {
		report.renamed, report.err = j.copier.to.Become()
	}
	j.view.Release()
	if errors.Is(report.err, errLittleSpace) {
		report.cutShort, report.err = true, nil
	}
	if report.err != nil && !report.renamed && j.copier.to != nil {
		report.err = errors.Join(report.err, j.copier.to.Discard())
	}
	report.took = j.self.Now().Sub(start)
	return report
}

func (j *copyJob) copy() (err error) {
	if j.copier.to == nil && !j.last {
		if err := checkCopyFits(j.cfg.File, j.view, j.copier.rest); err != nil {
			return err
		}
		if j.copier.littleSpace() {
			return errLittleSpace
		}
	}
	if j.copier.to == nil {
		if j.copier.to, err = j.cfg.File.Copy(); err != nil {
			return err
		}
	}
	return j.copier.round(j.view, j.deleted)
}
