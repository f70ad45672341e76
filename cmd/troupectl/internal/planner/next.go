package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Decision is what to do next. Without Steps, Waiting and Problems, the hosts are as the directory says.
type Decision struct {
	// Steps are of one Kind, and may run at the same time.
	Steps []Step
	// Waiting is what may still happen by itself. It counts only without Steps.
	Waiting string
	// Problems say what cannot be done, with the remedies. They count only without Steps.
	Problems []string
	Edits    []Edit
}

// pass is one decision in the making.
type pass struct {
	World
	Decision
	level level
	// restoring means that the members' data is still to be replaced.
	restoring bool
}

// row gives the steps of one task, if it has any that the guards allow.
type row struct {
	needs level
	steps func(*pass) []Step
}

var (
	bootstrapRows = []row{
		{allowCertificates, (*pass).deliver},
		{allowAll, (*pass).bootstrap},
	}
	restoringRows = []row{
		{allowCertificates, (*pass).deliver},
		{allowAll, (*pass).restore},
	}
	movingRows = []row{
		{allowCertificates, (*pass).deliver},
		{allowAll, (*pass).move},
		{allowRepairs, (*pass).start},
		{allowRepairs, (*pass).remove},
		{allowCertificates, (*pass).review},
	}
	runningRows = []row{
		{allowCertificates, (*pass).deliver},
		{allowRepairs, (*pass).release},
		{allowRepairs, (*pass).endBootstrap},
		{allowRepairs, (*pass).enableRestoredUsers},
		{allowAll, (*pass).testMovedBackup},
		{allowAll, (*pass).removeDropIns},
		{allowAll, (*pass).reconfigure},
		{allowRepairs, (*pass).start},
		{allowRepairs, (*pass).remove},
		{allowCertificates, (*pass).deliverToLeaving},
		{allowAll, (*pass).restart},
		{allowAll, (*pass).join},
		{allowAll, (*pass).updateInitialCluster},
		{allowAll, (*pass).updateFolders},
		{allowCertificates, (*pass).review},
	}
)

// Next returns the steps of the first row that has any.
func Next(w World) Decision {
	p := &pass{World: w, level: allowAll}
	p.restoring = p.chooseRestoring()
	p.survey()
	rows := runningRows
	if p.restoring {
		rows = restoringRows
	} else if p.moving() {
		rows = movingRows
	} else if p.needsBootstrap() {
		rows = bootstrapRows
	}
	for _, r := range rows {
		if r.needs > p.level {
			continue
		}
		if p.Steps = r.steps(p); len(p.Steps) > 0 {
			break
		}
	}
	return p.Decision
}

// Plan returns all steps, in the groups of Next, if each succeeds and each wait ends. last is the decision after them.
func Plan(w World) (groups [][]Step, last Decision) {
	waited := false
	for range 100 * len(w.Hosts) { // far more than any task takes
		last = Next(w)
		switch {
		case len(last.Steps) > 0:
			groups = append(groups, last.Steps)
			w.Directory.Record = w.Remember(last)
			for _, s := range last.Steps {
				w = s.After(w)
			}
			waited = false
		case last.Waiting != "" && !waited:
			w = w.settled()
			waited = true
		default:
			return groups, last
		}
	}
	return groups, Decision{Problems: []string{"the plan does not end; please report this"}}
}

// each returns a step for each host that passes the test.
func (p *pass) each(test func(Host) bool, step func(Host) Step) (steps []Step) {
	for _, h := range p.Hosts {
		if test(h) {
			steps = append(steps, step(h))
		}
	}
	return steps
}

// deliver brings certificates and revocation lists to the members, which take them without a restart.
func (p *pass) deliver() (steps []Step) {
	withheld := p.withheld()
	for _, h := range p.where(p.own) {
		steps = append(steps, p.delivery(h, h.Want.Files, withheld)...)
	}
	return steps
}

// deliverToLeaving is for revoked members that go on serving until their successors have joined.
func (p *pass) deliverToLeaving() (steps []Step) {
	for _, h := range p.where(func(h Host) bool { return h.listed() && h.running() && p.ownership(h) == retired }) {
		steps = append(steps, p.delivery(h, p.Directory.Lists, p.withheld())...)
	}
	return steps
}

// delivery leaves certificates and keys alone if one file is unknown, because they only work together.
func (p *pass) delivery(h Host, wanted map[string]File, withheld []string) []Step {
	files := stale(h, wanted, withheld)
	if unknown := p.unknown(h, wanted); len(unknown) > 0 {
		maps.DeleteFunc(files, func(name string, f File) bool { return f.Issuer == "" || slices.Contains(unknown, name) })
	}
	if p.Directory.WrongKeys != "" {
		delete(files, BucketKeys)
	}
	if len(files) == 0 {
		return nil
	}
	s := Deliver.on(h)
	s.Files = files
	return []Step{s}
}

// start starts the stopped members that have data. Without a quorum the list is unknown, but a member that was
// removed stops again by itself.
func (p *pass) start() []Step {
	return p.each(func(h Host) bool {
		if h.Etcd || h.unmoved() {
			return false
		}
		restarts := p.Cluster.Quorum && p.level == allowAll && p.outdated(h) && p.mayChange(h) && !p.moving()
		if h.running() { // an interrupted restore may have disabled it; without the package there may be no unit to enable
			return p.own(h) && p.hasEntry(h) && h.ready() && !h.Enabled && h.Version != ""
		}
		return p.own(h) && h.stopped() && h.Data && (p.hasEntry(h) || !p.Cluster.Quorum) && !restarts && p.mayStart(h)
	}, Start.on)
}

// mayStart leaves a member alone that has asked for a person, unless its last start was apply's. It also starts no
// other program than the package's, and no cluster that may have been replaced.
func (p *pass) mayStart(h Host) bool {
	if h.stopped() && h.Refused && !h.Changing && !h.MarksBootstrap && p.on(guardRefused) {
		p.note(fmt.Sprintf(`%s has stopped with status 78. On %s, read "journalctl -u troupe", remove the cause, and run `+
			`"systemctl start troupe"`, h.Name(), h.Address))
		return false
	}
	return h.Checks.Unit == "" && (h.running() || !p.mayBeReplaced(h))
}

// updateInitialCluster brings initial-cluster up to date. If m1 still listed itself alone, it would accept a backup
// from before the cluster grew, and be restored by hand as a cluster of its own.
func (p *pass) updateInitialCluster() []Step {
	if !p.Cluster.Quorum || p.some(func(h Host) bool { return !p.hasEntry(h) || h.Entry.Learner }) {
		return nil
	}
	return p.each(func(h Host) bool { return p.configured(h) && !h.Config.lists(p.members()) }, p.initialClusterStep)
}

func (w World) configured(h Host) bool { return w.own(h) && h.Data && h.Config.Settings != nil }

func (p *pass) initialClusterStep(h Host) Step {
	s := UpdateInitialCluster.on(h)
	s.BootstrapSettings = p.arrived(h.Config)
	return s
}

// arrived returns the BootstrapSettings of a member that has data.
func (p *pass) arrived(c Config) BootstrapSettings {
	return BootstrapSettings{Members: p.members(), Learner: c.Learner}
}

// updateFolders keeps each folder a complete /etc/troupe, for playbooks.
func (p *pass) updateFolders() []Step {
	if !p.Cluster.Quorum || p.some(func(h Host) bool { return h.Entry.Learner }) {
		return nil
	}
	return p.each(func(h Host) bool {
		f := h.Want.Folder
		return h.reachable() && f.exists() && (f.New || !f.lists(p.members()) || !maps.Equal(f.Settings, h.Want.Settings))
	}, func(h Host) Step {
		s := UpdateFolder.on(h)
		s.BootstrapSettings = p.arrived(h.Want.Folder)
		s.Changes = h.Want.Folder.Settings.changesTo(h.Want.Settings)
		s.Keep = p.edited(h.Want.Folder, h.Want.Settings, FolderPlace(h.Want.Name))
		return s
	})
}

// review has no steps. It says what is unfinished.
func (p *pass) review() []Step {
	if !p.Cluster.Quorum {
		p.reviewOutage()
	}
	var versions []string
	for _, h := range p.where(p.hasEntry) {
		switch {
		case !p.Cluster.Quorum:
		case h.running() && h.Entry.Learner:
			p.wait(fmt.Sprintf("%s to catch up and become a voter", h.Name()))
		case h.running() && !h.ready():
			p.wait(fmt.Sprintf("%s to be ready", h.Name()))
		case h.reachable() && !h.Data && h.Entry.Started:
			p.note(fmt.Sprintf(`%s has run before, but has no data on %s. If its volume is not mounted, mount it. If the data `+
				`is lost, run "troupectl cert revoke %s", and then "troupectl cert member NAME=HOST"`,
				h.Name(), h.Address, h.Name()))
		}
		if p.own(h) {
			versions = append(versions, h.Version)
		}
	}
	if versions = slices.Compact(slices.Sorted(slices.Values(versions))); len(versions) > 1 && p.Flags.Package == "" {
		p.note(fmt.Sprintf("the members have different packages (%s); add --package FILE.deb", strings.Join(versions, ", ")))
	}
	withheld := p.withheld()
	for _, r := range p.Directory.Revoked {
		if slices.Contains(withheld, r.Serial) {
			p.note(fmt.Sprintf("peer.crl does not name %s yet, because the cluster may still count it as a member", r.Name))
		}
	}
	return nil
}

// quorumIsGone reports whether too many of the listed voters are revoked and silent, or have lost their data.
func (p *pass) quorumIsGone() bool {
	voters := p.count(Host.votes)
	gone := p.where(func(h Host) bool {
		return h.votes() && !h.Responds && !h.running() && (p.leaving(h) || h.reachable() && !h.Data && h.Entry.Started)
	})
	if len(gone) == 0 || voters-len(gone) >= majority(voters) {
		return false
	}
	var names []string
	for _, h := range gone {
		names = append(names, entryName(h))
	}
	p.note(fmt.Sprintf(`too few voters are left for a quorum: of %d, %s are revoked or have no data. If they can run `+
		`with their data, start them, which loses nothing. Otherwise add --recover, which continues from the `+
		`best survivor`, voters, strings.Join(names, ", ")))
	return true
}

func (p *pass) reviewOutage() {
	if p.quorumIsGone() {
		return
	}
	lost := func(h Host) bool { return h.wanted() && h.reachable() && !h.Data && !h.running() }
	running := p.count(func(h Host) bool { return p.own(h) && h.running() })
	possible := p.count(func(h Host) bool { return h.wanted() && (!h.reachable() || p.own(h) && h.Data) })
	if running >= majority(possible) {
		p.wait("a quorum")
	}
	if p.count(lost) == p.count(Host.wanted) {
		p.note("no host has data, and this cluster may have run before. If its volumes are not mounted, mount them. " +
			"Otherwise add --restore FILE, or begin again with a new directory from init")
		return
	}
	for _, h := range p.where(lost) {
		p.note(fmt.Sprintf("%s has no data on %s", h.Name(), h.Address))
	}
	p.note(fmt.Sprintf(`no member confirms a quorum: %s. "troupectl doctor" says more`, p.Cluster.Silence))
}
