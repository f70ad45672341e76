package node

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/member"
	"troupe/proto"
)

const (
	// uncheckedPause is the time between two attempts to check a continuous backup that could not be read at the start.
	uncheckedPause = 2 * time.Second
	// leaderCheckPause is the time between two checks of whether the member has a leader. backupEndPause is the time
	// between two reads of the continuous backup while the member has no leader.
	leaderCheckPause = time.Second
	backupEndPause   = time.Minute
)

// timelineChecks returns a periodic job for a member that could not read the continuous backup at its start. The job
// retries the skipped check of whether the backup shows the member's data to be outdated.
//
// backupactor runs the same check before it writes. That is not enough, because backupactor does nothing while the
// member lacks a quorum, or if the object store is read-only.
func (t *Troupe) timelineChecks() []member.PeriodicJob {
	if t.history == nil || !t.history.Due() {
		return nil
	}
	return []member.PeriodicJob{{Name: "check the backup", Every: uncheckedPause, StuckAfter: actors.Never, Always: true,
		Run: func(ctx context.Context) {
			if !t.history.Due() {
				return
			}
			if chains, err := (continuous.Backup{Store: t.backup.Store}).ChainNames(ctx); err == nil {
				_ = t.checkTimeline(ctx, chains) // after a failure, Due stays true and the next run tries again
			}
		}}}
}

// checkTimeline compares a running member's data with the continuous backup, and stops the member if the backup shows
// that the data is outdated.
func (t *Troupe) checkTimeline(ctx context.Context, chains []string) error {
	err := t.history.Check(ctx, chains)
	cause := fmt.Errorf("%s%w", member.NotServing, err)
	if finding, found := proto.FindingOf(err); found {
		t.Member.Report(finding, cause)
	} else if backuprules.IsSuperseded(err) {
		t.Member.Fail(cause)
	}
	return err
}

// backupEndChecks returns a periodic job that exports the last revision of the continuous backup as a metric while the
// member has no leader. `troupectl doctor` reads that metric. backupactor cannot report the revision then, because it
// needs a quorum to recognize which of the backup's base backups and log segments are its own cluster's.
func (t *Troupe) backupEndChecks() []member.PeriodicJob {
	if t.backup == nil {
		return nil
	}
	end := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_archive_end_revision",
		Help: "Last archived revision of this cluster, read while the member has no leader; otherwise 0."})
	t.Registry.MustRegister(end)
	next := time.Now().Add(t.cfg.Election) // no member has a leader right after its start, so wait for an election
	return []member.PeriodicJob{{Name: "find the backup's end", Every: leaderCheckPause, StuckAfter: actors.Never,
		Always: true,
		Run: func(ctx context.Context) {
			if t.Raft.Status().Leader != 0 {
				end.Set(0)
				next = time.Time{}
			} else if time.Now().After(next) {
				end.Set(float64(t.backedUpRevision(ctx)))
				next = time.Now().Add(backupEndPause)
			}
		}}}
}

// backedUpRevision returns the last revision of this cluster in the continuous backup, or 0 if that is not known. It
// logs a warning if the member has no leader and is behind that revision.
func (t *Troupe) backedUpRevision(ctx context.Context) proto.Revision {
	last, err := continuous.Backup{Store: t.backup.Store}.LastOf(ctx, t.Meta.Cluster.String())
	if err != nil || last == nil {
		return 0
	}
	backedUp := last.Segment.End.Revision
	own := t.Store.State().Revision
	if own < backedUp && t.Raft.Status().Leader == 0 {
		t.log.Warn().Int64("revision", int64(own)).Int64("archived-revision", int64(backedUp)).
			Msg("the backup reaches further than this member; if the other members are lost, restore the backup")
	}
	return backedUp
}
