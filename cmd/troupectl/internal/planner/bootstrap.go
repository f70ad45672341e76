package planner

import (
	"fmt"
	"maps"
)

// needsBootstrap reports whether nothing shows that the cluster has ever run. A host that has the token, but neither
// data nor the mark, may only lack its volume.
func (p *pass) needsBootstrap() bool {
	ran := p.Directory.Record.Bootstrapped || p.some(func(h Host) bool {
		files := p.ownership(h) == ours || p.ownership(h) == retired
		return !h.MarksBootstrap && (h.listed() || files)
	})
	return p.Directory.Unfounded && !p.Cluster.Quorum && (!ran || !p.on(guardBootstrapped))
}

// bootstrap prepares all hosts, and only then starts any, so that a fault on the last leaves no half of a cluster.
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

// endBootstrap turns users on, and takes `new` out of the settings. Otherwise members that lose their data would start
// an empty cluster with the same IDs, in which any certificate reads and writes everything.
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

// bootstrapped reports whether the founding needs nothing more from the cluster. One that a person has founded has no
// marks, and keeps its users as they are. But a host that does not answer may have a mark.
func (w World) bootstrapped() bool {
	unmarked := !w.some(func(h Host) bool { return w.marked(h) || h.wanted() && !h.reachable() })
	return w.Directory.Record.Bootstrapped || w.Cluster.Quorum && (w.Cluster.Users || unmarked)
}

func (w World) marked(h Host) bool { return h.MarksBootstrap && w.ownership(h) != foreign }

// first returns the first group that has steps.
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

// prepared reports whether a host has all files for a first start.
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

// clearing stops a revoked member, or moves its data and files out of its successor's way.
func (p *pass) clearing(h Host) Step {
	if h.running() || h.Enabled {
		return Stop.on(h)
	}
	s := Clear.on(h)
	s.Files = h.Want.Files
	return s
}
