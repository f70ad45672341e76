package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A cluster from `init --from-etcd` moves to troupe by a rename of each member's data, and back by the opposite rename.
// The place of the data says which program has the member, so a run needs no other record of how far a move has got.
// While any member has etcd, the planner takes no steps but those of the move, deliveries, starts and removals.

// Origin describes the etcd cluster that init has read. It is empty in any other directory.
type Origin struct {
	// Release is etcd's major and minor version, such as 3.5.
	Release string
	// Members is how many members the cluster had.
	Members int
}

// NeedsOutage reports whether that etcd can neither share a cluster with troupe, nor open troupe's files.
func (o Origin) NeedsOutage() bool { return o.Release == "3.4" }

// NeedsDowngrade reports whether the cluster version rises beyond that etcd once the last member has moved. troupe
// keeps a version of 3.5 by itself.
func (o Origin) NeedsDowngrade() bool { return o.Release == "3.6" }

// ranEtcd is false for a member that has joined since init, also at the address of one that ran etcd.
func (h Host) ranEtcd() bool { return h.Want.EtcdID != 0 }

// hasOtherID reports whether the cluster's list or the member's data shows another ID than init has read.
func (h Host) hasOtherID() bool {
	differs := func(id uint64) bool { return id != 0 && id != h.Want.EtcdID }
	return differs(h.Entry.ID) || differs(h.Timeline.Member)
}

func (h Host) onEtcd() bool { return h.Etcd }

// unmoved reports whether the member has yet to reach troupe.
func (h Host) unmoved() bool { return h.ranEtcd() && (h.Etcd || h.Moving) }

// onTroupe reports whether troupe has the data of a member that ran etcd.
func (h Host) onTroupe() bool { return h.ranEtcd() && h.reachable() && !h.Etcd }

func (w World) moving() bool { return w.Flags.ToEtcd || w.some(Host.unmoved) }

// checkEtcd refuses what apply cannot do with the data that etcd has on a host.
func (p *pass) checkEtcd(h Host) {
	switch {
	case !h.Etcd:
	case !h.ranEtcd():
		p.refuse(allowCertificates,
			fmt.Sprintf(`etcd on %s still has the data of a revoked member. Run "systemctl disable --now `+
				`etcd" there, move the folder member out of etcd's data directory, and run apply again`, h.Address))
	case p.restoring:
		p.refuse(allowCertificates,
			fmt.Sprintf(`%s has not moved to troupe yet. Finish the move with apply before you restore. If `+
				`etcd cannot run, run "systemctl disable --now etcd" on %s, and move the folder member out of etcd's data `+
				`directory`, h.Name(), h.Address))
	case h.hasOtherID():
		p.refuse(allowCertificates,
			fmt.Sprintf("etcd on %s is not the member that init has read. Run init --from-etcd again, with "+
				"a new directory", h.Address))
	}
}

// checkWayBack allows no step at all if etcd would come back with files that no longer describe the cluster.
func (p *pass) checkWayBack() {
	if !p.Flags.ToEtcd || !p.on(guardWayBack) || !p.some(func(h Host) bool { return h.wanted() && !h.Etcd }) {
		return
	}
	origin := p.Directory.Etcd
	refuse := func(problem string) { p.refuse(allowNothing, problem) }
	other := func(h Host) bool { return !h.ranEtcd() || h.hasOtherID() }
	switch {
	case origin.NeedsOutage() && p.some(Host.onTroupe):
		refuse(`etcd 3.4 cannot open troupe's files. To return to the data from before the move, and lose the writes ` +
			`since, follow "Go back to etcd 3.4" in docs/from-etcd.md`)
		return
	case len(p.Hosts) != origin.Members || p.some(other) || p.Cluster.Quorum && p.count(Host.listed) != origin.Members:
		refuse(`the members have changed or were restored since the move, so etcd's own settings no longer describe ` +
			`the cluster. See "Go back" in docs/from-etcd.md`)
		return
	case p.Cluster.Version > origin.Release && !origin.NeedsDowngrade():
		refuse(fmt.Sprintf(`the cluster version has been raised to %s, with which etcd %s does not start. See "Go back" `+
			`in docs/from-etcd.md`, p.Cluster.Version, origin.Release))
	}
	for _, h := range p.Hosts {
		if !h.reachable() {
			refuse("the way back to etcd needs ssh to the host of every member")
		}
		if keys := h.Want.EtcdSettings.changes(h.Want.Settings); len(keys) > 0 {
			refuse(fmt.Sprintf("etcd would come back with its old settings, but the directory has changed %s. To go back "+
				"nevertheless, undo that in settings.yaml or settings-NAME.yaml", strings.Join(keys, ", ")))
		}
		if h.Checks.Etcd != "" {
			refuse(h.Name() + ": " + h.Checks.Etcd)
		}
		if limit := quota(h.Want.EtcdSettings); p.Cluster.Size >= limit {
			refuse(fmt.Sprintf("a database has %d bytes, so etcd would refuse writes with its quota of %d. Compact and "+
				"defragment first", p.Cluster.Size, limit))
		}
	}
}

// move returns the next steps in the direction of the flags.
func (p *pass) move() []Step {
	if p.Flags.ToEtcd {
		return p.moveBack()
	}
	// A member that an interrupted run has stopped must not wait for anything but its own host.
	begun := func(h Host) bool { return h.unmoved() && h.Moving && (!h.Etcd || h.stopped()) && h.fit() }
	if !p.Directory.Etcd.NeedsOutage() || p.some(Host.onTroupe) {
		if steps := first(p.equippingMove(begun), p.finishing(begun)); len(steps) > 0 {
			return steps
		}
	}
	if !p.mayMove() {
		return nil
	}
	if steps := first(p.equippingMove(Host.unmoved), p.testingBackup(Host.onEtcd)); len(steps) > 0 || p.backupFails() {
		return steps
	}
	untouched := !p.some(func(h Host) bool { return h.onTroupe() || h.Moving })
	switch {
	case untouched && !p.Flags.Saved:
		return []Step{{Kind: SaveSnapshot}}
	case p.Directory.Etcd.NeedsOutage() && p.on(guardHalt):
		halting := func(h Host) Step { return Step{Kind: Halt, Address: h.Address, Name: h.Name(), Outage: true} }
		return first(p.each(func(h Host) bool { return h.Etcd && (!h.Halted || h.running()) }, halting),
			p.finishing(Host.unmoved))
	}
	return p.rolling(Move, p.where(func(h Host) bool { return h.Etcd && h.running() }))
}

// finishing moves members whose etcd is stopped. They move at the same time, because each may need the others for a
// quorum.
func (p *pass) finishing(test func(Host) bool) []Step {
	return p.each(func(h Host) bool { return test(h) && h.Data && p.own(h) && h.Version != "" }, Move.on)
}

// equippingMove installs the package and delivers the files. Neither disturbs etcd.
func (p *pass) equippingMove(test func(Host) bool) []Step {
	due := func(h Host) bool { return test(h) && (h.Etcd || h.Unit != Active) }
	initial := BootstrapSettings{Members: p.members()}
	return first(
		p.each(func(h Host) bool { return due(h) && p.needsPackage(h) }, p.installing),
		p.each(func(h Host) bool { return due(h) && h.Version != "" && !prepared(h, initial, p.withheld()) },
			func(h Host) Step { return p.preparing(h, initial, p.withheld()) }))
}

// mayMove reports whether the move can finish as far as the facts show, and otherwise says why not.
func (p *pass) mayMove() bool {
	// Once the outage has begun, the members are not ready, and only the end of the move helps.
	halting := p.Directory.Etcd.NeedsOutage() && p.some(func(h Host) bool { return h.Moving })
	may := p.Cluster.Quorum || halting
	for _, h := range p.where(Host.ranEtcd) {
		switch {
		case !h.reachable():
			p.note(fmt.Sprintf(`the move waits until the host of %s answers. If that is lost, run "troupectl cert revoke %[1]s"`,
				h.Name()))
		case h.Etcd && h.Checks.Etcd != "" && !h.Halted:
			p.note(h.Name() + ": " + h.Checks.Etcd)
		case h.Etcd && h.stopped() && !halting:
			p.note(fmt.Sprintf(`etcd is stopped on %s. Run "systemctl start etcd" there, and run apply again`, h.Address))
		case !h.Data:
			p.note(fmt.Sprintf(`neither etcd nor troupe has the data of %s on %s. If its volume is not mounted, mount it. `+
				`If the data is lost, run "troupectl cert revoke %[1]s"`, h.Name(), h.Address))
		case h.Etcd && p.Cluster.Quorum && !p.hasEntry(h):
			p.note(fmt.Sprintf(`the cluster no longer lists %s; run "troupectl cert revoke %[1]s"`, h.Name()))
		case !h.unmoved() || p.equipped(h):
			continue
		}
		may = false
	}
	ready := func(h Host) bool {
		return !h.listed() || h.ready() && !(p.leaving(h) && p.Directory.Etcd.NeedsOutage())
	}
	return may && (halting || p.count(ready) == len(p.Hosts) || !p.on(guardMoveQuorum))
}

// rolling takes a step that stops one member. One whose step was interrupted goes first, and the leader goes last.
func (p *pass) rolling(kind Kind, hosts []Host) []Step {
	if len(hosts) == 0 || !p.Cluster.Quorum {
		return nil
	}
	h := slices.MinFunc(hosts, func(a, b Host) int {
		return cmp.Or(falseFirst(!a.Moving, !b.Moving), falseFirst(a.ready(), b.ready()),
			falseFirst(a.Entry.Leader, b.Entry.Leader))
	})
	if p.on(guardMoveQuorum) && !p.othersReady(h, "the move of "+h.Name()) {
		return nil
	}
	s := kind.on(h)
	s.Outage = p.count(Host.votes) < 3
	return []Step{s}
}

func (p *pass) moveBack() []Step {
	// The cluster version rises within seconds after the last etcd has left, so a version of 3.6 proves nothing then.
	if p.Directory.Etcd.NeedsDowngrade() && !p.some(Host.onEtcd) && !p.Cluster.Downgraded && p.on(guardDowngrade) {
		return p.downgrading()
	}
	// These steps stop no member that serves.
	idle := func(h Host) bool {
		begun := h.Etcd && h.Moving
		return h.ranEtcd() && h.Data && (begun || h.stopped() && !p.mayBeReplaced(h))
	}
	return first(p.each(idle, MoveBack.on),
		p.rolling(MoveBack, p.where(func(h Host) bool { return h.onTroupe() && h.running() })))
}

// downgrading first finishes an interrupted move, because a downgrade needs all members.
func (p *pass) downgrading() []Step {
	if steps := p.finishing(func(h Host) bool { return h.Moving && !h.ready() }); len(steps) > 0 {
		return steps
	}
	if !p.Cluster.Quorum || p.count(Host.ready) < len(p.Hosts) {
		p.note("the way back to etcd 3.6 begins with a downgrade, for which all members must be ready")
		return nil
	}
	return []Step{{Kind: Downgrade}}
}

// afterMove returns the facts of a host that follow if a step of the move succeeds.
func (h Host) afterMove(kind Kind) Host {
	h = h.started(Active)
	h.Etcd, h.Enabled = kind != Move, kind == Move
	h.Moving, h.Halted = kind == Halt, kind == Halt
	if kind == Halt {
		h.Unit, h.Ready, h.Responds = Stopped, false, false
	}
	return h
}
