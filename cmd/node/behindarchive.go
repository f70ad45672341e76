package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/archiveactor"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/firstrestore"
	"troupe/gateway/member"
	"troupe/proto"
)

// A member that is behind the archive normally catches up from its leader. This file covers those that have none: a
// survivor of a lost quorum, and a sole member on an older copy of its disk.

const (
	// leaderCheckPause separates two looks for a leader, and archiveEndPause two reads of the archive without one.
	leaderCheckPause = time.Second
	archiveEndPause  = time.Minute
)

// checkSurvivor refuses --force-new-cluster, before it has changed anything, if that would drop archived writes.
func (t *Troupe) checkSurvivor(ctx context.Context, f *datafiles.Files) error {
	if t.backup == nil || bootstrapOf(f) != "" {
		return nil
	}
	kept := firstrestore.Position{Cluster: f.Meta.Cluster, Revision: f.Restored.Revision(),
		Index: max(f.Restored.Index, proto.Index(f.Recovered.HardState.GetCommit()))}
	err := t.readArchive(ctx, func(ctx context.Context, b *firstrestore.Backup) error { return b.CheckReach(ctx, kept) })
	if isBehind(err) {
		return fmt.Errorf("--force-new-cluster has changed nothing, because %w", err)
	} else if err != nil {
		t.log.Warn().Err(err).Msg("cannot read the backup, which may hold writes that this member lacks")
	}
	return ctx.Err()
}

func isBehind(err error) bool {
	_, is := errors.AsType[*firstrestore.BehindError](err)
	return is
}

// solePosition returns the end of the WAL of a cluster's only member, or nil for any other.
func solePosition(f *datafiles.Files) *firstrestore.Position {
	changesMembers := func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal && proto.Index(e.GetIndex()) > f.Restored.Index
	}
	members := f.Restored.Membership.Members
	if !f.Begun() || len(members) != 1 || members[0].ID != f.Meta.Member ||
		slices.ContainsFunc(f.Recovered.Entries, changesMembers) {
		return nil
	}
	return &firstrestore.Position{Cluster: f.Meta.Cluster, Index: f.Recovered.Last(), Revision: f.Restored.Revision()}
}

// checkReverted fails if a series that the data directory has been part of goes on beyond it. Any other series may be
// that of an earlier cluster with the same ID.
func (t *Troupe) checkReverted(ctx context.Context, b *firstrestore.Backup, sole firstrestore.Position) error {
	joined := archiveactor.JoinedSeries(t.chainList())
	if len(joined) == 0 {
		return nil
	}
	err := b.CheckReach(ctx, sole)
	behind, ok := errors.AsType[*firstrestore.BehindError](err)
	if ok && !slices.Contains(joined, behind.Last.Series) {
		return nil
	}
	return err
}

// archiveEndChecks tell doctor how far the archive reaches while there is no leader. The archive actor cannot, because
// it needs a quorum to recognize its chain.
func (t *Troupe) archiveEndChecks() []member.Duty {
	if t.backup == nil {
		return nil
	}
	end := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_archive_end_revision",
		Help: "Last archived revision of this cluster, read while the member has no leader; otherwise 0."})
	t.Registry.MustRegister(end)
	next := time.Now().Add(t.cfg.Election) // every start begins without a leader
	return []member.Duty{{Name: "find the backup's end", Every: leaderCheckPause, StuckAfter: actors.Never, Always: true,
		Run: func(ctx context.Context) {
			if t.Raft.Status().Leader != 0 {
				end.Set(0)
				next = time.Time{}
			} else if time.Now().After(next) {
				end.Set(float64(t.archivedRevision(ctx)))
				next = time.Now().Add(archiveEndPause)
			}
		}}}
}

// archivedRevision returns 0 if it is not known, and warns if the member is behind it.
func (t *Troupe) archivedRevision(ctx context.Context) proto.Revision {
	last, err := archive.Archive{Store: t.backup.Store}.LastOf(ctx, t.Meta.Cluster.String())
	if err != nil || last == nil {
		return 0
	}
	archived := last.Segment.End.Revision
	own := t.Store.State().Revision
	if own < archived && t.Raft.Status().Leader == 0 {
		t.log.Warn().Int64("revision", int64(own)).Int64("archived-revision", int64(archived)).
			Msg("the backup reaches further than this member; if the other members are lost, restore the backup")
	}
	return archived
}
