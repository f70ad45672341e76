package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/node/autobootstrap"
	"troupe/raftactor"
)

// admission is the request to join that a leader is working on.
type admission struct {
	asked
	// refused is the last refusal that was logged. Candidates repeat their requests several times a second.
	refused string
}

// respondToPeers answers the questions of members without data, once this one has a cluster. It reports whether the
// message was one of that exchange.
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

// admitTask makes the next change for a candidate, outside of the actor. Raft refuses the change if the membership or
// the leader is no longer the one that it was decided on.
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
