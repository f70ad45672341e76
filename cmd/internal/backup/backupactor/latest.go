package backupactor

import (
	"context"
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/proto/backuphealth"
)

func (w *worker) checkChain(ctx context.Context, j checkChain) (m chainChecked) {
	head := j.head
	if w.cfg.Ownership != nil {
		if err := w.cfg.Ownership.Confirm(ctx); err != nil {
			return chainChecked{outcome: outcome{err}}
		}
	}
	m.chain, m.err = w.backup.Tail(ctx, head.Chain())
	if m.err == nil && m.chain.Current() != nil {
		m.latest = w.checkLatest(ctx, m.chain.Chain)
	}
	if m.err == nil {
		m.listing = w.listSpans(ctx, j.listed)
		m.err = w.backup.Holds(ctx, head)
	}
	return m
}

// checkLatest returns an error unless a restore of the backup's latest restore point would succeed, and would restore
// the timeline of own, the member's chain.
func (w *worker) checkLatest(ctx context.Context, own *continuous.Chain) error {
	chains, err := w.backup.ChainEnds(ctx, own)
	if err != nil {
		return err
	}
	latest, err := replay.Latest(chains)
	if slices.Contains(latest, own) || !slices.Contains(chains, own) {
		return withCause(backuphealth.Lost, err)
	}
	problem := "could also be that of another history"
	if latest != nil {
		problem = "is that of another history, in chain " + latest[0].Name
	}
	return withCause(backuphealth.Timelines,
		fmt.Errorf("this cluster writes chain %s, but the latest moment %s", own.Name, problem))
}

// noteLatest records the result of checkLatest in a maintenance pass. It logs an error unless the previous check failed
// too.
func (c *core) noteLatest(err error) {
	if err != nil && c.schedule.latest == nil {
		c.emit(note{kind: noteLatestFails, err: err})
	}
	c.schedule.latest = err
}

// scheduleLatestCheck brings the next maintenance pass forward if checkLatest has found that a restore of the latest
// state would fail or be ambiguous. The delay begins at one flush interval, and doubles with each failure, up to
// maintenanceInterval. The failure is often temporary: if members write separate chains, they need a few flushes to
// detect that those chains are from the same cluster.
func (c *core) scheduleLatestCheck() {
	s := &c.schedule
	if s.latest == nil {
		s.latestRetry = 0
		return
	}
	s.latestRetry = min(max(2*s.latestRetry, c.cfg.FlushInterval), maintenanceInterval)
	if retry := c.now.Add(s.latestRetry); retry.Before(s.next) {
		s.next = retry
	}
}
