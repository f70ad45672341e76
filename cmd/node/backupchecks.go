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
	// uncheckedPause separates two attempts at an archive that the start could not read.
	uncheckedPause = 2 * time.Second
	// leaderCheckPause separates two looks for a leader, and backupEndPause two reads of the archive without one.
	leaderCheckPause = time.Second
	backupEndPause   = time.Minute
)

// timelineChecks makes up for a check that the start had to leave out. The archive actor checks too before it writes,
// but it does nothing on a member that lacks a quorum, or whose store is read-only.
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
				_ = t.checkTimeline(ctx, chains) // after a failure the check stays due
			}
		}}}
}

// checkTimeline stops a running member whose data the archive shows to be outdated.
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

// backupEndChecks tell doctor how far the archive reaches while there is no leader. The archive actor cannot, because
// it needs a quorum to recognize its chain.
func (t *Troupe) backupEndChecks() []member.PeriodicJob {
	if t.backup == nil {
		return nil
	}
	end := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_archive_end_revision",
		Help: "Last archived revision of this cluster, read while the member has no leader; otherwise 0."})
	t.Registry.MustRegister(end)
	next := time.Now().Add(t.cfg.Election) // every start begins without a leader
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

// backedUpRevision returns 0 if it is not known, and warns if the member is behind it.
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
