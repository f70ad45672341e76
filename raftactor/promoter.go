package raftactor

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/promotion"
)

// ErrLearnerReadOnly refuses the promotion of a read-only learner.
var ErrLearnerReadOnly = errors.New("cannot promote a learner that runs with --learner-role=read-only")

// AskLearner fetches a learner's policy. It is called in raft's turn and must not wait. It calls answer exactly once,
// from any goroutine, with the zero policy if the learner did not give one.
type AskLearner func(learner proto.Member, answer func(proto.LearnerPolicy))

// promoter runs the promotion planner inside the raft actor, so that a decision is proposed in the turn that made it.
type promoter struct {
	planner  *promotion.Planner
	core     *core
	ask      AskLearner
	tell     func(message)
	metrics  *metrics
	changes  *prometheus.CounterVec
	log      zerolog.Logger
	election time.Duration
	lastTick time.Time
}

func newPromoter(cfg *Config, c *core, m *metrics, tell func(message)) (*promoter, error) {
	changes := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "troupe_raft_automatic_member_changes_total",
		Help: "Membership changes that this member decided and applied as leader."}, []string{"action"})
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(changes); err != nil {
			return nil, err
		}
	}
	return &promoter{planner: promotion.New(cfg.TickInterval, cfg.ElectionTicks), core: c, ask: cfg.AskLearner,
		tell: tell, metrics: m, changes: changes, log: cfg.Logger,
		election: time.Duration(cfg.ElectionTicks) * cfg.TickInterval}, nil
}

// tick runs at the end of a turn in which count ticks have passed.
func (p *promoter) tick(now time.Time, count int) {
	if p.ask == nil || count == 0 {
		return
	}
	// Ticks leave out the time for which the process did not run.
	if now.Sub(p.lastTick) >= p.election {
		p.planner.Reset()
	}
	p.lastTick = now
	d, questions := p.planner.Tick(count, p.core.learnerView())
	for _, q := range questions {
		p.ask(*p.core.Members().Member(q.Member), func(policy proto.LearnerPolicy) { p.tell(&learnerAnswered{q, policy}) })
	}
	if d.Action != "" {
		line := p.log.Info
		if d.Action == promotion.RemoveDead {
			line = p.log.Warn // it cannot be undone
		}
		p.describeDecision(line(), d).Msg("proposing an automatic membership change")
		p.core.proposeDecision(d, actors.ReplyTo(func(_ *proto.Result, err error) { p.tell(&decisionEnded{d, err}) }))
	}
}

func (p *promoter) onAnswer(m *learnerAnswered) {
	switch {
	case !p.planner.Answer(m.question, m.policy):
	case m.policy.Role == "":
		p.describeMember(p.log.Warn(), m.question.Member).
			Msg("learner did not report its role and is not promoted automatically")
	default:
		p.describeMember(p.log.Info(), m.question.Member).Str("role", string(m.policy.Role)).
			Stringer("delay", m.policy.Delay).Msg("learner is in sync")
	}
}

func (p *promoter) onEnd(m *decisionEnded) {
	if m.decision.Action != promotion.RemoveDead {
		p.metrics.promoted(m.err)
	}
	if m.err != nil {
		p.planner.Failed()
		p.describeDecision(p.log.Warn(), m.decision).Err(m.err).Msg("automatic membership change failed")
		return
	}
	p.changes.WithLabelValues(string(m.decision.Action)).Inc()
	p.describeDecision(p.log.Info(), m.decision).Msg("applied an automatic membership change")
}

func (p *promoter) describeDecision(e *zerolog.Event, d promotion.Decision) *zerolog.Event {
	return p.describeMember(e.Str("action", string(d.Action)), d.Member).Stringer("observed-for", d.Observed)
}

func (p *promoter) describeMember(e *zerolog.Event, id proto.MemberID) *zerolog.Event {
	return e.Stringer("member-id", id).Str("member-name", p.core.Members().NameOf(id))
}
