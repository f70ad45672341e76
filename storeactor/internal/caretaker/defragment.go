package caretaker

import (
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/mvcc"
)

type (
	// defragNoticed reports the result of proposing the notice with which this member claims a defragmentation. The raft
	// actor or the store actor sends it.
	defragNoticed struct{ err error }
	// defragmented reports the result of an automatic defragmentation. The store actor or the backend actor sends it.
	defragmented struct{ err error }
)

func (defragNoticed) careMessage() {}
func (defragmented) careMessage()  {}

// The values of the label "result" of troupe_store_auto_defragmentations_total.
const (
	resultDone   = "done"
	resultFailed = "failed"
	resultNoDisk = "no_disk_space"
)

func newDefragCounter() *prometheus.CounterVec {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "troupe_store_auto_defragmentations_total",
		Help: "Defragmentations that --auto-defrag-percent called for, by result: done, failed or no_disk_space.",
	}, []string{"result"})
	for _, result := range []string{resultDone, resultFailed, resultNoDisk} {
		counter.WithLabelValues(result)
	}
	return counter
}

func (c *caretaker) defragFacts() *defragFacts {
	s := c.store.State()
	f := &defragFacts{
		total: s.Sizes.Total, used: s.Sizes.InUse + s.Unwritten, compacted: s.Compacted, settling: c.quota.busy,
		noSpace: slices.ContainsFunc(s.Alarms, func(a codec.Alarm) bool { return a.Type == pb.AlarmType_NOSPACE }),
		notices: mvcc.DefragNotices(s), diskFree: c.store.DiskFree,
	}
	if done := s.Compacting(); done != nil {
		select {
		case <-done:
		default:
			f.settling = true
		}
	}
	if m := s.Membership; m != nil {
		f.members = len(m.Members)
		f.rank = max(0, slices.IndexFunc(m.Members, func(m proto.Member) bool { return m.ID == c.cfg.Member }))
	}
	return f
}

// defragment asks the defragPlanner for the next step, and executes that step.
func (c *caretaker) defragment(self actors.Self[careMessage]) {
	if c.planner == nil {
		return
	}
	f, ref := c.defragFacts(), self.Ref()
	switch c.planner.nextStep(c.now(self), f) {
	case defragNothing:
	case defragClaim:
		reply := actors.ReplyTo(func(_ *proto.Result, err error) { _ = ref.Tell(actors.Control, defragNoticed{err}) })
		if err := c.cfg.Proposer.ProposeTo(mvcc.DefragNotice(), reply); err != nil {
			c.noticed(self, err)
		}
	case defragRenew:
		// A failure is ignored, because the next notice follows before the other members stop waiting.
		_ = c.cfg.Proposer.ProposeTo(mvcc.DefragNotice(), actors.ReplyTo(func(*proto.Result, error) {}))
	case defragStart:
		c.describeWaste(c.cfg.Logger.Info(), f).Msg("starting auto defragmentation")
		c.store.Defragment(actors.ReplyTo(func(_ struct{}, err error) { _ = ref.Tell(actors.Control, defragmented{err}) }))
	case defragNoDisk:
		c.metrics.defragmentations.WithLabelValues(resultNoDisk).Inc()
		c.describeWaste(c.cfg.Logger.Warn(), f).Int64("free-disk-bytes", f.diskFree()).
			Int64("needed-disk-bytes", diskNeeded(f.used)).Str("retry-after", c.planner.backoff.String()).
			Msg("postponed auto defragmentation: the disk has no space for a copy of the database")
	}
}

func (c *caretaker) describeWaste(line *zerolog.Event, f *defragFacts) *zerolog.Event {
	return line.Int64("current-db-size-bytes", f.total).Int64("current-db-size-in-use-bytes", f.used).
		Int64("highest-db-size-in-use-bytes", c.planner.peak()).Bool("nospace", f.noSpace)
}

func (c *caretaker) noticed(self actors.Self[careMessage], err error) {
	c.planner.claimed(c.now(self), err == nil)
	if err != nil {
		c.cfg.Logger.Info().Err(err).Msg("postponed auto defragmentation: the other members could not be told")
		return
	}
	c.defragment(self)
}

func (c *caretaker) defragmented(self actors.Self[careMessage], err error) {
	c.planner.finished(c.now(self), err == nil)
	switch {
	case errors.Is(err, actors.ErrStopped):
	case err != nil:
		c.metrics.defragmentations.WithLabelValues(resultFailed).Inc()
		c.cfg.Logger.Warn().Err(err).Str("retry-after", c.planner.backoff.String()).Msg("failed auto defragmentation")
	default:
		c.metrics.defragmentations.WithLabelValues(resultDone).Inc()
		c.cfg.Logger.Info().Int64("current-db-size-bytes", c.store.State().Sizes.Total).
			Msg("completed auto defragmentation")
	}
}
