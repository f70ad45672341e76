package planner

import (
	"fmt"
	"maps"
)

// needsBootstrap reports whether the cluster must be bootstrapped, which requires that nothing shows that it has ever
// run.
//
// A host that has this cluster's settings but no bootstrap mark (the file that apply keeps on a host during a
// bootstrap) counts as such evidence, even if it has no data. Its data volume may merely not be mounted.
func (p *pass) needsBootstrap() bool {
	ran := p.Directory.Record.Bootstrapped || p.some(func(h Host) bool {
		files := p.ownership(h) == ours || p.ownership(h) == retired
		return !h.MarksBootstrap && (h.listed() || files)
	})
	return p.Directory.Unfounded && !p.Cluster.Quorum && (!ran || !p.on(guardBootstrapped))
}

// bootstrap returns the next steps for creating a new cluster. It prepares all hosts before it starts any member, so
// that a failure on the last host does not leave half of a cluster running.
func (p *pass) bootstrap() []Step {
	if !p.allEquipped() || !p.mayBootstrap() {
		return nil
	}
	unstarted := func(h Host) bool { return h.stopped() && !h.Data }
	initial := BootstrapSettings{Members: p.members(), New: true}
	steps := first(
		p.each(func(h Host) bool { return p.ownership(h) == retired }, p.clearing),
		p.each(func(h Host) bool { return h.stopped() && p.needsPackage(h) }, p.installing),
		p.testingBackup(func(Host) bool { return !p.some(Host.begun) }),
		p.each(func(h Host) bool { return unstarted(h) && (!h.MarksBootstrap || !prepared(h, initial, nil)) },
			func(h Host) Step { return p.preparing(h, initial, nil) }),
		p.reconfigure(),
		p.each(Host.stopped, Start.on))
	p.wait("the new cluster's quorum")
	p.note(fmt.Sprintf(`no member confirms a quorum: %s. "troupectl doctor" says more`, p.Cluster.Silence))
	return steps
}

func (h Host) begun() bool { return h.Data || h.running() }

func (p *pass) mayBootstrap() bool {
	begun := p.where(Host.begun)
	for _, h := range begun {
		if (!h.Config.lists(p.members()) || !p.own(h)) && p.on(guardInitialMembers) {
			p.note(fmt.Sprintf("%s has begun to found a cluster of other members. If no client has used that, stop the service "+
				"on all hosts, and move their data aside", h.Name()))
			return false
		}
	}
	used := p.some(func(h Host) bool { return h.Backup == BackupUsed })
	switch {
	case len(begun) > 0:
		return true
	case p.backupFails():
		return false
	case !p.on(guardBackup):
		return true
	case used:
		p.note("the backup's directory is not empty, so a cluster may have run before. Add --restore FILE to bring it " +
			"back, or choose another backup-url in settings.yaml")
	case p.Directory.Backup != "":
		p.note(p.Directory.Backup)
	}
	return !used && p.Directory.Backup == ""
}

// endBootstrap returns the steps that finish a bootstrap. They turn authentication on, change initial-cluster-state
// from new to existing, and remove the files that mark the hosts as part of an unfinished bootstrap.
//
// With the state new, members that lose their data would bootstrap an empty cluster with the same IDs. That cluster
// would have no authentication, so any client certificate could read and write everything.
func (p *pass) endBootstrap() []Step {
	if !p.Cluster.Quorum {
		return nil
	}
	if !p.bootstrapped() && p.some(p.marked) {
		return []Step{{Kind: EnableUsers}}
	}
	return first(
		p.each(func(h Host) bool { return p.configured(h) && h.Config.New }, p.initialClusterStep),
		p.each(func(h Host) bool { return p.own(h) && h.MarksBootstrap && !h.Config.New }, Unmark.on))
}

// bootstrapped reports whether the bootstrap needs no further change to the cluster itself. That is so once the cluster
// has a quorum and authentication is on, or if the Record shows an earlier bootstrap.
//
// A cluster that an operator has bootstrapped by hand has no bootstrap marks, the files that apply keeps on the hosts
// during its own bootstrap. It counts as bootstrapped once it has a quorum, and apply leaves its authentication as it
// is. But that rule applies only if all hosts are reachable, because an unreachable host may have a mark.
func (w World) bootstrapped() bool {
	unmarked := !w.some(func(h Host) bool { return w.marked(h) || h.wanted() && !h.reachable() })
	return w.Directory.Record.Bootstrapped || w.Cluster.Quorum && (w.Cluster.Users || unmarked)
}

func (w World) marked(h Host) bool { return h.MarksBootstrap && w.ownership(h) != foreign }

// first returns the first of the groups of steps that is not empty.
func first(groups ...[]Step) []Step {
	for _, steps := range groups {
		if len(steps) > 0 {
			return steps
		}
	}
	return nil
}

func (p *pass) needsPackage(h Host) bool {
	return p.Flags.Package != "" && h.Version != p.Flags.Package
}

func (p *pass) installing(h Host) Step {
	s := Install.on(h)
	s.Version = p.Flags.Package
	return s
}

// prepared reports whether h already has all settings and files for a first start with the bootstrap settings a.
func prepared(h Host, a BootstrapSettings, withheld []string) bool {
	return maps.Equal(h.Config.Settings, h.Want.Settings) && h.Config.lists(a.Members) && h.Config.New == a.New &&
		(h.Config.Learner || !a.Learner) && len(stale(h, h.Want.Files, withheld)) == 0
}

func (p *pass) preparing(h Host, a BootstrapSettings, withheld []string) Step {
	s := Prepare.on(h)
	s.BootstrapSettings = a
	s.Files = stale(h, h.Want.Files, withheld)
	s.Keep = p.edited(h.Config, h.Want.Settings, h.Address)
	return s
}

// clearing returns the next step for a host that has a revoked member. It first stops the member. After that, it
// renames the member's data and files, so that a successor can use the host.
func (p *pass) clearing(h Host) Step {
	if h.running() || h.Enabled {
		return Stop.on(h)
	}
	s := Clear.on(h)
	s.Files = h.Want.Files
	return s
}
