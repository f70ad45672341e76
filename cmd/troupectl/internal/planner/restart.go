package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// outdated reports whether the member on h may be running with another program version or other settings than the
// wanted ones.
func (p *pass) outdated(h Host) bool {
	return p.needsPackage(h) || h.Replaced != "" || h.Changing || !maps.Equal(h.Config.Settings, h.Want.Settings)
}

// reconfigure returns the steps that give new settings or a new package to the members that have not come up, if the
// cluster has no quorum and mayChange and mayStart allow it. The old settings or program may be why these members fail.
// They are changed at the same time, because none of them can become ready before the others have the change too.
func (p *pass) reconfigure() []Step {
	return p.each(func(h Host) bool {
		differs := p.needsPackage(h) || !maps.Equal(h.Config.Settings, h.Want.Settings)
		return !p.Cluster.Quorum && p.own(h) && h.Data && h.Unit != Active && differs && p.mayChange(h) && p.mayStart(h)
	}, func(h Host) Step { return p.changing(Reconfigure, h) })
}

// restart returns the step that applies new settings or a new package to one member. A member whose restart was
// interrupted goes first. Members that are not ready go before ready ones, because they may be the only members that
// can be restarted safely. Otherwise the leader goes last, so that there is only one election.
func (p *pass) restart() []Step {
	outdated := p.where(func(h Host) bool {
		return p.own(h) && h.Data && p.outdated(h) && (p.hasEntry(h) || !p.Cluster.Quorum && h.Changing) && p.mayChange(h)
	})
	slices.SortStableFunc(outdated, func(a, b Host) int {
		return cmp.Or(falseFirst(!a.Changing, !b.Changing), falseFirst(a.ready(), b.ready()),
			falseFirst(a.Entry.Leader, b.Entry.Leader))
	})
	for _, h := range outdated {
		s := p.changing(Restart, h)
		if h.ready() && !h.Changing && h.Replaced == "" && s.Version == "" &&
			len(s.Changes) == 1 && s.Changes[0].Key == "quota-prefix-bytes" {
			s.Kind = Reload
			return []Step{s}
		}
		if allowed, outage := p.mayRestart(h); allowed && p.mayStart(h) {
			s.Outage = outage
			return []Step{s}
		}
	}
	return nil
}

func (p *pass) mayRestart(h Host) (allowed, outage bool) {
	unseen := p.where(func(o Host) bool { return p.hasEntry(o) && !o.reachable() })
	switch {
	case !p.on(guardRestartQuorum):
		return true, false
	case !p.Cluster.Quorum:
		// No quorum is visible, but that may only be because this machine cannot reach the cluster. So an active member may
		// still be serving clients.
		few := p.count(Host.wanted) < 3
		return h.Changing && (h.Unit != Active || few), h.Unit == Active
	case h.stopped(), h.Entry.Learner, !h.ready() && p.othersKeepQuorum(h):
		return true, false
	case p.count(Host.votes) < 3 && p.count(Host.wanted) >= 3 && !h.Changing && h.ready():
		p.note("the members are restarted once there are three voters, so that the cluster goes on serving")
		return false, false
	case len(unseen) > 0 && !h.Changing:
		p.note(fmt.Sprintf("the members are restarted once the host of %s answers too", unseen[0].Name()))
		return false, false
	}
	return p.othersReady(h, "the restart of "+h.Name()), !p.othersKeepQuorum(h)
}

func (p *pass) changing(kind Kind, h Host) Step {
	s := kind.on(h)
	s.BootstrapSettings = p.arrived(h.Config)
	// During a bootstrap, the member's data may be too new to rely on, so keep the settings for its first start.
	if h.MarksBootstrap {
		s.BootstrapSettings = h.Config.BootstrapSettings
	}
	s.Changes = h.Config.Settings.changesTo(h.Want.Settings)
	s.Keep = p.edited(h.Config, h.Want.Settings, h.Address)
	if p.needsPackage(h) {
		s.Version = p.Flags.Package
		s.From = cmp.Or(h.Version, h.Replaced)
	}
	return s
}
