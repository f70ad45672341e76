package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// remove takes one revoked member out. One that is down goes first. One that serves stays until the new members have
// joined, unless one of them needs its name or its host.
func (p *pass) remove() []Step {
	if !p.Cluster.Quorum {
		return nil
	}
	serves := func(h Host) bool { return h.votes() && h.ready() }
	leaving := p.where(p.leaving)
	slices.SortStableFunc(leaving, func(a, b Host) int {
		return cmp.Or(falseFirst(serves(a), serves(b)), falseFirst(a.Entry.Leader, b.Entry.Leader))
	})
	for _, h := range leaving {
		if serves(h) && !p.due(h) {
			p.note(fmt.Sprintf("%s is revoked, but stays a member until the new members have joined", entryName(h)))
		} else if steps := p.removal(h); len(steps) > 0 {
			return steps
		}
	}
	return nil
}

// due reports whether it is the turn of a revoked member that serves.
func (p *pass) due(h Host) bool {
	pending := p.where(func(o Host) bool { return o.wanted() && (!p.hasEntry(o) || o.Entry.Learner) })
	if len(pending) == 0 {
		return true
	}
	joinsFirst := slices.ContainsFunc(pending, func(o Host) bool {
		return p.hasEntry(o) || p.free(o) && !p.some(func(old Host) bool { return p.leaving(old) && p.inTheWay(old, o) })
	})
	return !joinsFirst && p.level == allowAll && slices.ContainsFunc(pending, func(o Host) bool {
		return p.inTheWay(h, o) && o.reachable() && p.equipped(o)
	})
}

// inTheWay reports whether a revoked member has a new one's name or host, or may have a certificate for that host.
func (p *pass) inTheWay(old, next Host) bool {
	return next.Address == old.Address || next.Want.Name == old.Entry.Name ||
		slices.ContainsFunc(p.Undelivered(), func(r Revoked) bool {
			return p.mayHold(old, r) && slices.Contains(r.Addresses, next.Address)
		})
}

// removal stops a member before it is removed, because it then finishes its clients' writes, which a removal fails.
// One of two must vote for its own removal, and so stops afterwards.
func (p *pass) removal(h Host) []Step {
	stop := Step{Kind: Stop, Address: h.Address, Name: entryName(h)}
	remove := Step{Kind: Remove, Address: h.Address, Name: entryName(h)}
	reachable := p.ownership(h) == retired
	others := p.where(func(o Host) bool { return o.votes() && o.Address != h.Address })
	switch {
	case h.Entry.Learner, reachable && h.stopped(), p.othersKeepQuorum(h), !p.on(guardRemovalQuorum):
		if reachable && (h.running() || h.Enabled) {
			return []Step{stop}
		}
		return []Step{remove}
	case len(others) == 0:
		p.note(fmt.Sprintf("%s is revoked, but it is the only voter; add a member with another name and host first",
			stop.Name))
	case p.othersReady(h, "the removal of "+stop.Name): // so there is one other
		remove.Transferee = others[0].Address
		remove.Stops = reachable
		return []Step{remove}
	}
	return nil
}

// free reports whether a member is not listed, and no other has its host or its name.
func (p *pass) free(h Host) bool {
	return h.wanted() && !h.listed() && !p.some(func(o Host) bool { return o.Entry.Name == h.Want.Name })
}

// join brings in one member at a time, beginning with one that the cluster already waits for.
func (p *pass) join() []Step {
	if !p.Cluster.Quorum {
		return nil
	}
	for _, h := range p.where(p.hasEntry) {
		if h.stopped() && !h.Data && (!h.Entry.Started || !p.on(guardLostData)) && p.mayJoin(h) {
			return first(p.equipping(h), []Step{Start.on(h)})
		}
	}
	for _, h := range p.where(p.free) {
		learners := p.where(func(o Host) bool { return o.Entry.Learner })
		switch {
		case !h.reachable():
		case len(learners) > 0:
			p.note(fmt.Sprintf("%s joins once %s has become a voter", h.Name(), learners[0].Name()))
		case p.awaitsRevocation(h):
			p.note(fmt.Sprintf("%s joins once the hosts have got its predecessor's revocation", h.Name()))
		case p.mayJoin(h) && p.othersReady(h, "adding "+h.Name()):
			return first(p.equipping(h), []Step{Add.on(h)})
		}
	}
	return nil
}

func (p *pass) mayJoin(h Host) bool {
	sameProgram := p.some(func(o Host) bool { return o.votes() && o.Version == h.Version })
	switch {
	// Somebody has removed it, or the members that answer have become a cluster of their own.
	case p.own(h) && (h.Data || h.running()) && p.on(guardUnlistedData), h.Ready:
		p.note(fmt.Sprintf(`%s has run on %s, but the cluster does not list it. If its data is no longer needed, stop it, `+
			`and run "troupectl cert revoke %s". Then "troupectl cert member NAME=HOST" brings it back`,
			h.Name(), h.Address, h.Name()))
	case !p.equipped(h):
	case !sameProgram && p.Flags.Package == "":
		p.note(fmt.Sprintf("%s has troupe %s, unlike the members; add --package FILE.deb", h.Name(), h.Version))
	default:
		return true
	}
	return false
}

// equipping returns the next step that a joining member's host needs. Its start demands the cluster's list of members.
func (p *pass) equipping(h Host) []Step {
	var entries []string
	for _, o := range p.Hosts {
		switch {
		case o.Address == h.Address, p.hasEntry(o):
			entries = append(entries, o.Want.Name+"="+o.Want.PeerURL)
		case o.listed():
			entries = append(entries, entryName(o)+"="+o.Entry.PeerURL)
		}
	}
	initial := BootstrapSettings{Members: strings.Join(entries, ","), Learner: true}
	switch {
	case p.ownership(h) == retired, h.Data:
		return []Step{p.clearing(h)}
	case p.needsPackage(h):
		return []Step{p.installing(h)}
	case !prepared(h, initial, p.withheld()):
		return []Step{p.preparing(h, initial, p.withheld())}
	}
	return nil
}

func entryName(h Host) string { return cmp.Or(h.Entry.Name, h.Address) }

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
