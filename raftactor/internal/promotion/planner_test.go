package promotion

import (
	"testing"
	"time"

	"troupe/proto"
)

const (
	tick     = 100 * time.Millisecond
	election = 10
	delay    = 50 // ticks
)

// world is leader 1 under load, with voters 2 and 3 and learner 4.
type world struct {
	*Planner
	view                   View
	second, third, learner *Peer
	policy                 proto.LearnerPolicy
	lag                    uint64
	mute                   bool
	unanswered             []Question
}

func newWorld(role proto.LearnerRole) *world {
	w := &world{Planner: New(tick, election), view: View{Term: 2, Commit: 1_000_000},
		policy: proto.LearnerPolicy{Role: role, Delay: delay * tick}}
	for id := proto.MemberID(2); id <= 4; id++ {
		w.view.Peers = append(w.view.Peers, Peer{ID: id, Learner: id == 4, Started: true, Heard: true, Connected: 1})
	}
	w.second, w.third, w.learner = &w.view.Peers[0], &w.view.Peers[1], &w.view.Peers[2]
	return w
}

// run returns the first decision within so many ticks.
func (w *world) run(ticks int) Decision {
	for range ticks {
		w.view.Commit++
		w.learner.Match = w.view.Commit - w.lag
		w.learner.Connected++
		d, questions := w.Tick(1, w.view)
		for _, q := range questions {
			if w.mute {
				w.unanswered = append(w.unanswered, q)
			} else {
				w.RecordPolicy(q, w.policy)
			}
		}
		if d.Action != "" {
			return d
		}
	}
	return Decision{}
}

func (w *world) want(t *testing.T, ticks int, action Action, member proto.MemberID) {
	t.Helper()
	if d := w.run(ticks); d.Action != action || d.Member != member {
		t.Fatalf("within %d ticks: got %+v, want %q for member %v", ticks, d, action, member)
	}
}

func TestPlanner_InterruptionsRestartTheDelay(t *testing.T) {
	flip := func(w *world, b *bool) { *b = !*b; w.run(1); *b = !*b }
	for name, c := range map[string]struct {
		role      proto.LearnerRole
		interrupt func(*world)
	}{
		"learner silent":     {proto.LearnerAuto, func(w *world) { flip(w, &w.learner.Heard) }},
		"learner behind":     {proto.LearnerAuto, func(w *world) { w.lag = 3 * election; w.run(1); w.lag = 0 }},
		"learner reconnects": {proto.LearnerAuto, func(w *world) { w.learner.Connected = 0 }},
		"voter returns":      {proto.LearnerStandby, func(w *world) { flip(w, &w.third.Heard) }},
		"quorum lost":        {proto.LearnerStandby, func(w *world) { flip(w, &w.second.Heard) }},
		"new term":           {proto.LearnerStandby, func(w *world) { w.view.Term++ }},
		"pause":              {proto.LearnerStandby, func(w *world) { w.Reset() }},
		"late ticks":         {proto.LearnerStandby, func(w *world) { w.Tick(election, w.view) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(c.role)
			action, member := PromoteCaughtUp, w.learner.ID
			if c.role == proto.LearnerStandby {
				w.third.Heard, action, member = false, RemoveDead, w.third.ID
			}
			w.want(t, delay-1, "", 0)
			c.interrupt(w)
			w.want(t, delay, "", 0)
			w.want(t, 1, action, member)
		})
	}
}

func TestPlanner_OtherRolesAreNeverPromoted(t *testing.T) {
	for _, role := range []proto.LearnerRole{"", "witness", proto.LearnerManual, proto.LearnerReadOnly} {
		for state := range 4 {
			w := newWorld(role)
			w.third.Heard, w.view.PendingReplacement = state&1 != 0, state&2 != 0
			w.want(t, 10*delay, "", 0)
		}
	}
}

func TestPlanner_KeepsTheVoter(t *testing.T) {
	for name, change := range map[string]func(*world){
		"it answers":          func(w *world) { w.third.Heard = true },
		"no quorum":           func(w *world) { w.second.Connected = 0 },
		"not the leader":      func(w *world) { w.view.Term = 0 },
		"another change":      func(w *world) { w.view.Busy = true },
		"standby dead":        func(w *world) { w.learner.Heard = false },
		"standby behind":      func(w *world) { w.lag = 3 * election },
		"standby not started": func(w *world) { w.learner.Started = false },
		"role expired":        func(w *world) { w.run(1); w.mute = true },
		"auto learner":        func(w *world) { w.policy.Role = proto.LearnerAuto },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(proto.LearnerStandby)
			w.third.Heard = false
			change(w)
			w.want(t, 10*delay, "", 0)
		})
	}
}

func TestPlanner_ASmallLagIsInSync(t *testing.T) {
	w := newWorld(proto.LearnerAuto)
	w.lag = election / 2
	w.want(t, delay+election, PromoteCaughtUp, 4)
}

func TestPlanner_MinimumDelayAndRetry(t *testing.T) {
	w := newWorld(proto.LearnerStandby)
	w.policy.Delay, w.third.Heard = -time.Hour, false
	w.want(t, silenceMin*election, "", 0)
	w.want(t, 1, RemoveDead, 3)
	w.Failed()
	w.want(t, retryPause*election-1, "", 0)
	w.want(t, 1, RemoveDead, 3)
}

func TestPlanner_IgnoresTheRoleFromBeforeARestart(t *testing.T) {
	w := newWorld(proto.LearnerAuto)
	w.policy.Delay, w.mute = 0, true
	w.run(3)
	w.learner.Connected = 0
	w.run(election)
	if len(w.unanswered) != 1 {
		t.Fatalf("%d questions are outstanding, want 1", len(w.unanswered))
	}
	w.RecordPolicy(w.unanswered[0], w.policy)
	w.want(t, delay, "", 0)
}
