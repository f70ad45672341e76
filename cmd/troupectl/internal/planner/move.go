package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file plans the move of a cluster from etcd to troupe, for a cluster directory made by `init --from-etcd`. A
// member moves to troupe by a rename of its data, and back to etcd by the opposite rename. The location of the data
// shows which program runs the member, and a marker file on the host shows that the member's move is unfinished
// (Machine.Moving).
//
// While any member still runs etcd, the planner only moves members, delivers files, starts members and removes members.

// Origin describes the etcd cluster that `init --from-etcd` has read. It is the zero value for a cluster directory that
// was not made from etcd.
type Origin struct {
	// Release is etcd's major and minor version, such as 3.5.
	Release string
	// Members is how many members the cluster had.
	Members int
}

// NeedsOutage reports whether the move must stop the whole cluster. That is so for etcd 3.4, which can neither run in
// one cluster with troupe, nor open troupe's files.
func (o Origin) NeedsOutage() bool { return o.Release == "3.4" }

// NeedsDowngrade reports whether a return to etcd must first downgrade the cluster version. That is so for etcd 3.6,
// because the cluster version rises above 3.6 once the last member has moved to troupe. A cluster from etcd 3.5 needs
// no downgrade, because troupe does not raise a cluster version of 3.5 by itself.
func (o Origin) NeedsDowngrade() bool { return o.Release == "3.6" }

// ranEtcd reports whether the member was part of the etcd cluster that init has read. It is false for a member that has
// joined later, even at the address of a former etcd member.
func (h Host) ranEtcd() bool { return h.Want.EtcdID != 0 }

// hasOtherID reports whether the member ID in the cluster's member list, or in the member's data, differs from the ID
// that `init --from-etcd` has read.
func (h Host) hasOtherID() bool {
	differs := func(id uint64) bool { return id != 0 && id != h.Want.EtcdID }
	return differs(h.Entry.ID) || differs(h.Timeline.Member)
}

func (h Host) onEtcd() bool { return h.Etcd }

// unmoved reports whether the member ran etcd, and either still belongs to etcd or is in the middle of a move.
func (h Host) unmoved() bool { return h.ranEtcd() && (h.Etcd || h.Moving) }

// onTroupe reports whether the member once ran etcd, and its host shows that the data no longer belongs to etcd.
func (h Host) onTroupe() bool { return h.ranEtcd() && h.reachable() && !h.Etcd }

func (w World) moving() bool { return w.Flags.ToEtcd || w.some(Host.unmoved) }

// checkEtcd records a problem if etcd holds data on h that apply cannot handle: the data belongs to a revoked member, a
// restore was requested, or the member ID is not the expected one.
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

// checkWayBack checks whether the cluster can return to etcd, if the flags ask for that. etcd would restart with its
// old settings files. If those no longer describe the cluster, or etcd could not run, or a host is unreachable,
// checkWayBack forbids all steps.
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

// move returns the next steps of the move to troupe, or of the move back to etcd if Flags.ToEtcd is set.
func (p *pass) move() []Step {
	if p.Flags.ToEtcd {
		return p.moveBack()
	}
	// First finish the move of any member that an interrupted run has left stopped. Such a member is down, so it must
	// depend only on the state of its own host, and not on the cluster-wide checks below. With etcd 3.4, this applies only
	// once some member has moved.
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

// finishing returns a Move step for each host that passes test, which selects members whose etcd is already stopped.
// These members move at the same time, because each may need the others to reach a quorum.
func (p *pass) finishing(test func(Host) bool) []Step {
	return p.each(func(h Host) bool { return test(h) && h.Data && p.own(h) && h.Version != "" }, Move.on)
}

// equippingMove returns the steps that install troupe's package and deliver its files on the hosts that pass test.
// Neither step disturbs a running etcd.
func (p *pass) equippingMove(test func(Host) bool) []Step {
	due := func(h Host) bool { return test(h) && (h.Etcd || h.Unit != Active) }
	initial := BootstrapSettings{Members: p.members()}
	return first(
		p.each(func(h Host) bool { return due(h) && p.needsPackage(h) }, p.installing),
		p.each(func(h Host) bool { return due(h) && h.Version != "" && !prepared(h, initial, p.withheld()) },
			func(h Host) Step { return p.preparing(h, initial, p.withheld()) }))
}

// mayMove reports whether, as far as the facts show, the move to troupe can run to its end. It notes the problems that
// block the move.
func (p *pass) mayMove() bool {
	// A move from etcd 3.4 stops all members. Once that outage has begun, no member is ready, and only finishing the move
	// brings the cluster back. So neither a quorum nor readiness is required then.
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

// rolling returns a Move or MoveBack step, which stops a member, for one of hosts. A member whose step was interrupted
// goes first, then members that are not ready, and otherwise the leader goes last. It returns nil unless there is a
// quorum and all other voters are ready.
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
	// Check Downgraded, and not the cluster version. The version rises within seconds after the last etcd has left, so a
	// version that still reads 3.6 may be about to change.
	if p.Directory.Etcd.NeedsDowngrade() && !p.some(Host.onEtcd) && !p.Cluster.Downgraded && p.on(guardDowngrade) {
		return p.downgrading()
	}
	// Members that are already stopped, or whose move back has begun, can go at once: their steps stop no serving member.
	idle := func(h Host) bool {
		begun := h.Etcd && h.Moving
		return h.ranEtcd() && h.Data && (begun || h.stopped() && !p.mayBeReplaced(h))
	}
	return first(p.each(idle, MoveBack.on),
		p.rolling(MoveBack, p.where(func(h Host) bool { return h.onTroupe() && h.running() })))
}

// downgrading returns the next steps that lower the cluster version for etcd 3.6. It first finishes any interrupted
// move to troupe, because a downgrade needs all members to be ready.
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

// afterMove returns the state that the host will have after a successful Halt, Move or MoveBack step.
func (h Host) afterMove(kind Kind) Host {
	h = h.started(Active)
	h.Etcd, h.Enabled = kind != Move, kind == Move
	h.Moving, h.Halted = kind == Halt, kind == Halt
	if kind == Halt {
		h.Unit, h.Ready, h.Responds = Stopped, false, false
	}
	return h
}
