package node

import (
	"context"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/storeactor"
)

// spawnCaretaker starts the caretaker, after raft, which it asks.
func (t *Troupe) spawnCaretaker(seams Seams) error {
	keep, err := config.Retention(&t.cfg)
	if err != nil {
		return err
	}
	raft := t.Raft
	t.Care, err = t.Store.SpawnCaretaker(t.System, storeactor.CareConfig{
		Retention: keep, QuotaBytes: t.cfg.QuotaBytes, AutoDisarm: t.cfg.QuotaAutoDisarm, Member: t.Meta.Member,
		Proposer: raft, LeaderTerm: func() proto.Term { return raft.Status().LeaderTerm },
		DefragPercent: t.cfg.AutoDefragPercent, Metrics: t.Registry, Logger: t.log,
		RetentionFile: datafiles.RetentionFile{Config: &t.cfg, Disk: seams.Disk}, ReadIndex: raft.ReadIndexQuietly,
		PeerTimes: t.peerTimes(seams),
	})
	return err
}

// defragmentAtStart makes the file smaller before clients are served, if that gives back at least what
// --bootstrap-defrag-threshold-megabytes says. A failure is no reason not to serve.
func (t *Troupe) defragmentAtStart(ctx context.Context) {
	threshold := int64(min(uint64(t.cfg.BootstrapDefragMegabytes), 1<<40)) << 20
	if threshold == 0 {
		return
	}
	sizes := t.Store.Sizes()
	if free := sizes.Total - sizes.InUse; free < threshold {
		t.log.Info().Int64("current-db-size-bytes", sizes.Total).Int64("current-db-size-in-use-bytes", sizes.InUse).
			Int64("bootstrap-defrag-threshold-bytes", threshold).Msg("Skipping defragmentation")
		return
	}
	if err := t.Store.Defragment(ctx); err != nil && ctx.Err() == nil {
		t.log.Warn().Err(err).Msg("the defragmentation that --bootstrap-defrag-threshold-megabytes asks for failed")
	}
}
