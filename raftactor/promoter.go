package raftactor

import (
	"context"
	"errors"
	"time"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/promotion"
	"troupe/raftactor/internal/raftcore"
)

// ErrLearnerReadOnly refuses the promotion of a read-only learner.
var ErrLearnerReadOnly = errors.New("cannot promote a learner that runs with --learner-role=read-only")

// AskLearner fetches a learner's policy, the settings that determine whether and when the leader promotes it. It is
// called on the raft actor's goroutine, and must not block. It must call answer exactly once, from any goroutine. If
// the learner did not report a policy, it passes the zero policy.
type AskLearner func(learner proto.Member, answer func(proto.LearnerPolicy))

// promoter runs the promotion planner inside the raft actor. Each decision is thus proposed in the same turn in which
// it was made, before raft's state can change.
type promoter struct {
	planner  *promotion.Planner
	core     *raftcore.Core
	ask      AskLearner
	policyOf func(context.Context, proto.Member) proto.LearnerPolicy
	tell     func(raftcore.Message)
	metrics  *metrics
	log      zerolog.Logger
	election time.Duration
	lastTick time.Time
}

func newPromoter(cfg *Config, c *raftcore.Core, m *metrics, tell func(raftcore.Message)) *promoter {
	return &promoter{planner: promotion.New(cfg.TickInterval, cfg.ElectionTicks), core: c, ask: cfg.AskLearner,
		policyOf: cfg.LearnerPolicy, tell: tell, metrics: m, log: cfg.Logger,
		election: time.Duration(cfg.ElectionTicks) * cfg.TickInterval}
}

// tick runs at the end of a turn in which count ticks have passed.
func (p *promoter) tick(self actors.Self[raftcore.Message], now time.Time, count int) {
	if p.ask == nil && p.policyOf == nil || count == 0 {
		return
	}
	// count leaves out any time for which the process was paused, so check the clock for such a pause.
	if now.Sub(p.lastTick) >= p.election {
		p.planner.Reset()
	}
	p.lastTick = now
	d, questions := p.planner.Tick(count, p.core.LearnerView())
	for _, q := range questions {
		p.askLearner(self, q)
	}
	if d.Action != "" {
		line := p.log.Info
		if d.Action == promotion.RemoveDead {
			line = p.log.Warn // a removal cannot be undone
		}
		p.describeDecision(line(), d).Msg("proposing an automatic membership change")
		p.core.ProposeDecision(d,
			actors.ReplyTo(func(_ *proto.Result, err error) { p.tell(&raftcore.DecisionEnded{Decision: d, Err: err}) }))
	}
}

func (p *promoter) askLearner(self actors.Self[raftcore.Message], q promotion.Question) {
	learner, policyOf := *p.core.Members().Member(q.Member), p.policyOf
	if p.ask != nil {
		p.ask(learner, func(policy proto.LearnerPolicy) { p.tell(&raftcore.LearnerAnswered{Question: q, Policy: policy}) })
		return
	}
	self.Go(actors.Job[raftcore.Message]{Name: "ask learner", StuckAfter: time.Minute + p.election,
		Run: func(ctx context.Context) raftcore.Message {
			return &raftcore.LearnerAnswered{Question: q, Policy: policyOf(ctx, learner)}
		}})
}

func (p *promoter) onResponse(m *raftcore.LearnerAnswered) {
	switch {
	case !p.planner.RecordPolicy(m.Question, m.Policy):
	case m.Policy.Role == "":
		p.describeMember(p.log.Warn(), m.Question.Member).
			Msg("learner did not report its role and is not promoted automatically")
	default:
		p.describeMember(p.log.Info(), m.Question.Member).Str("role", string(m.Policy.Role)).
			Stringer("delay", m.Policy.Delay).Msg("learner is in sync")
	}
}

func (p *promoter) onEnd(m *raftcore.DecisionEnded) {
	if m.Decision.Action != promotion.RemoveDead {
		p.metrics.promoted(m.Err)
	}
	if m.Err != nil {
		p.planner.Failed()
		p.describeDecision(p.log.Warn(), m.Decision).Err(m.Err).Msg("automatic membership change failed")
		return
	}
	p.metrics.automaticChanges.WithLabelValues(string(m.Decision.Action)).Inc()
	p.describeDecision(p.log.Info(), m.Decision).Msg("applied an automatic membership change")
}

func (p *promoter) describeDecision(e *zerolog.Event, d promotion.Decision) *zerolog.Event {
	return p.describeMember(e.Str("action", string(d.Action)), d.Member).Stringer("observed-for", d.Observed)
}

func (p *promoter) describeMember(e *zerolog.Event, id proto.MemberID) *zerolog.Event {
	return e.Stringer("member-id", id).Str("member-name", p.core.Members().NameOf(id))
}
