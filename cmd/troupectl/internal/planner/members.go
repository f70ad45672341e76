package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// remove returns the next step that takes a revoked member out of the cluster. Revoked members that are down go first.
// A revoked member that still serves stays until the new members have joined, unless it keeps a new member from
// joining, for example because both have the same name or host (see due).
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

// due reports whether h, a revoked member that still serves, should be removed now. That is so once all new members are
// voters. It is also so if no new member can join first, and h blocks a new member that is otherwise ready to join.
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

// inTheWay reports whether the revoked member old keeps the new member next from joining. That is so if both have the
// same name or host, or if old may hold a certificate that is valid for next's address.
func (p *pass) inTheWay(old, next Host) bool {
	return next.Address == old.Address || next.Want.Name == old.Entry.Name ||
		slices.ContainsFunc(p.Undelivered(), func(r Revoked) bool {
			return p.mayHold(old, r) && slices.Contains(r.Addresses, next.Address)
		})
}

// removal returns the next step in the removal of h. Normally h is stopped first, because a stopping member finishes
// its clients' writes, whereas a removal makes those writes fail.
//
// If h is one of only two voters, the quorum needs h to vote for its own removal. In that case a running h is removed
// first and stopped afterwards. removal returns no step if h is the only voter, or if the removal must wait for another
// voter to become ready.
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
	// If all other voters are ready and still no quorum without h, there is exactly one other voter.
	case p.othersReady(h, "the removal of "+stop.Name):
		remove.Transferee = others[0].Address
		remove.Stops = reachable
		return []Step{remove}
	}
	return nil
}

// free reports whether the member that the cluster directory wants on h can be added: no entry in the cluster's member
// list has its address or its name.
func (p *pass) free(h Host) bool {
	return h.wanted() && !h.listed() && !p.some(func(o Host) bool { return o.Entry.Name == h.Want.Name })
}

// join returns the next step that brings a new member into the cluster, one member at a time. A member that has already
// been added to the member list, but has not started, goes first.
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
	// The member has run, but is not in the member list. Either someone has removed it, or the reachable members have
	// become a separate cluster.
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

// equipping returns the next step that prepares the host of a joining member, or nil if the host is prepared. A joining
// member starts only if its initial-cluster matches the cluster's member list, so initial-cluster is built from that
// list.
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
