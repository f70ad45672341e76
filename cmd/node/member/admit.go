package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/node/autobootstrap"
	"troupe/raftactor"
)

// admission is the state of a leader that is handling another member's request to join.
type admission struct {
	asked
	// refused is the last refusal that was logged. It keeps the same refusal from being logged again, because a candidate
	// repeats its request several times a second.
	refused string
}

// respondToPeers handles the questions of peers that search for a cluster, once this member has a cluster itself. It
// also handles the end of the task admit, in which a leader changes the membership for a peer that asks to join. It
// returns false for any other message.
func (c *core) respondToPeers(m message) bool {
	switch m := m.(type) {
	case asked:
		switch {
		case !c.begun:
			c.emit(respond{m.reply, &autobootstrap.Response{Identity: c.search.self, Stage: autobootstrap.Opening}})
		case m.Purpose != autobootstrap.Join:
			c.respond(m, "")
		case c.facts.Raft.LeaderTerm == 0 || c.state != Serving:
			c.respond(m, "it does not lead the cluster now")
		case c.running[admit]:
			c.respond(m, "it is busy with the request of "+c.admission.From.Name)
		default:
			c.admission.asked, c.running[admit] = m, true
			c.emit(run{task: admit, limit: c.cfg.admitTimeout(), question: m.Question})
		}
		return true
	case ended:
		if m.task == admit {
			c.endAdmission(m)
			return true
		}
	}
	return false
}

func (c *core) endAdmission(m ended) {
	a := &c.admission
	response := c.runningResponse(a.asked)
	switch {
	case errors.Is(m.err, autobootstrap.ErrAdmitted):
	case m.err != nil:
		response.Blocker = m.err.Error()
		_, response.Duplicate = errors.AsType[autobootstrap.DuplicateError](m.err)
		if refusal := a.From.Name + response.Blocker; refusal != a.refused {
			a.refused = refusal
			c.emit(admitted{a.From.Name, m.change, m.err})
		}
	default:
		a.refused = ""
		if m.change.Verb == raftactor.RemoveMember {
			response.Blocker = "it has removed this member's predecessor, and adds this one next"
		}
		c.emit(admitted{a.From.Name, m.change, nil})
	}
	c.emit(respond{a.reply, response})
	a.asked = asked{}
}

func (c *core) respond(m asked, blocker string) {
	response := c.runningResponse(m)
	response.Blocker = blocker
	c.emit(respond{m.reply, response})
}

func (c *core) runningResponse(m asked) *autobootstrap.Response {
	a := &autobootstrap.Response{Identity: c.cfg.AutoBootstrap.Self, Stage: autobootstrap.Running,
		Cluster: c.cfg.AutoBootstrap.Cluster,
		Leader:  c.facts.Raft.Leader}
	if members := c.facts.Members; members != nil {
		a.Members, a.Removed = members.Members, slices.Contains(members.Removed, m.From.ID)
		a.FormerRemoved = slices.Contains(members.Removed, m.Former)
	}
	a.FormerForcedOut = slices.Contains(c.cfg.AutoBootstrap.ForcedOut, m.Former)
	return a
}

// admitTask makes the next membership change that is needed to admit candidate. It runs as a job, outside of the actor.
// Raft rejects the change if the membership or the leader has changed since admitTask read them.
func admitTask(ctx context.Context, cfg *Config, candidate autobootstrap.Identity,
) (change autobootstrap.Change, err error) {
	f := cfg.AutoBootstrap
	term := cfg.Observe().Raft.LeaderTerm
	if err := f.Linearize(ctx); err != nil {
		return change, fmt.Errorf("no quorum has confirmed the membership: %w", err)
	}
	a := autobootstrap.Admission{Leader: f.Self, Candidate: candidate, Members: cfg.Observe().Members,
		LearnersMax: f.LearnersMax}
	if err := a.Check(); err != nil {
		return change, err
	}
	a.Replies = f.AskAll(ctx, a.URLs(), autobootstrap.Question{Purpose: autobootstrap.Inspect, From: f.Self},
		cfg.queryTimeout())
	if change, err = a.Next(); err != nil {
		return change, err
	}
	return change, f.Change(ctx, term, a.Members, change.Verb, change.Member)
}
