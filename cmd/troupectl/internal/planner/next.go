package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Decision is what apply should do next. If Steps, Waiting and Problems are all empty, the hosts already match the
// cluster directory.
type Decision struct {
	// Steps all have the same Kind, and may run at the same time.
	Steps []Step
	// Waiting describes an event that may still happen without any step, such as a learner catching up. It is relevant
	// only if Steps is empty.
	Waiting string
	// Problems describe what cannot be done, each with its remedy. They are relevant only if Steps is empty.
	Problems []string
	Edits    []Edit
}

// pass holds the state of one call of Next: the facts, and the Decision that is being built.
type pass struct {
	World
	Decision
	level level
	// restoring is true if a restore still has to replace the members' data.
	restoring bool
}

// row is one task in Next's ordered lists of tasks. steps returns the task's next steps, or none if there is nothing to
// do or a safety rule forbids it. needs is the permission level that the task requires. Next skips the row if the
// problems found have lowered pass.level below that.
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

// Next decides what to do next. It goes through the tasks for the cluster's situation (restore, move, bootstrap or
// normal operation) in order, and returns the steps of the first task that has any. It skips the tasks that the
// problems found in w forbid.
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

// Plan predicts a whole run of apply, assuming that every step succeeds and every wait ends. Each group holds the steps
// from one call of Next. last is the final decision, which has no steps.
func Plan(w World) (groups [][]Step, last Decision) {
	waited := false
	for range 100 * len(w.Hosts) { // far more rounds than any task takes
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

// deliver returns the steps that copy changed certificates and revocation lists to the members. The members load these
// files without a restart.
func (p *pass) deliver() (steps []Step) {
	withheld := p.withheld()
	for _, h := range p.where(p.own) {
		steps = append(steps, p.delivery(h, h.Want.Files, withheld)...)
	}
	return steps
}

// deliverToLeaving returns the steps that copy the revocation lists to revoked members which keep serving until their
// successors have joined.
func (p *pass) deliverToLeaving() (steps []Step) {
	for _, h := range p.where(func(h Host) bool { return h.listed() && h.running() && p.ownership(h) == retired }) {
		steps = append(steps, p.delivery(h, p.Directory.Lists, p.withheld())...)
	}
	return steps
}

// delivery returns the step that copies the missing or changed files of wanted to h. If h has a version of one of these
// files that does not come from the cluster directory, only revocation lists are delivered, and that file is not
// replaced. Certificates and keys only work together, so replacing some of them could break the member. Access keys
// that the backup's bucket has rejected are not delivered.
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

// start returns the steps that start the stopped members that have data, and that enable the service of a ready member
// if it is disabled. It skips a member that etcd runs, that is in the middle of a move from or to etcd, that the
// restart task will start with new settings or a new package, or that mayStart rejects.
//
// Without a quorum, the member list is unknown, so start may start a member that has been removed. That is harmless,
// because a removed member stops again by itself.
func (p *pass) start() []Step {
	return p.each(func(h Host) bool {
		if h.Etcd || h.unmoved() {
			return false
		}
		restarts := p.Cluster.Quorum && p.level == allowAll && p.outdated(h) && p.mayChange(h) && !p.moving()
		// Enable the service of a running member, because an interrupted restore may have disabled it. If the package is not
		// installed, there may be no unit to enable.
		if h.running() {
			return p.own(h) && p.hasEntry(h) && h.ready() && !h.Enabled && h.Version != ""
		}
		return p.own(h) && h.stopped() && h.Data && (p.hasEntry(h) || !p.Cluster.Quorum) && !restarts && p.mayStart(h)
	}, Start.on)
}

// mayStart reports whether apply may start the member on h. It returns false in these cases:
//   - The member has exited with status 78, which asks for an operator, and apply is not in the middle of bootstrapping
//     it or changing its settings.
//   - The systemd unit would run another program than the package's.
//   - The member is stopped, and another cluster may have replaced the member's cluster (see mayBeReplaced).
func (p *pass) mayStart(h Host) bool {
	if h.stopped() && h.Refused && !h.Changing && !h.MarksBootstrap && p.on(guardRefused) {
		p.note(fmt.Sprintf(`%s has stopped with status 78. On %s, read "journalctl -u troupe", remove the cause, and run `+
			`"systemctl start troupe"`, h.Name(), h.Address))
		return false
	}
	return h.Checks.Unit == "" && (h.running() || !p.mayBeReplaced(h))
}

// updateInitialCluster returns the steps that write the current members into initial-cluster on each host.
//
// Suppose a cluster has grown from m1 to m1, m2 and m3, but m1's initial-cluster still lists only m1. A restore by hand
// would then accept a backup from before the growth, and turn m1 into a separate cluster.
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

// arrived returns the BootstrapSettings for a member that already has data: all current members, and a cluster state
// that is not new.
func (p *pass) arrived(c Config) BootstrapSettings {
	return BootstrapSettings{Members: p.members(), Learner: c.Learner}
}

// updateFolders returns the steps that update troupe.yaml in each member's folder of the cluster directory. Each folder
// thereby stays a complete copy of /etc/troupe, which playbooks can deploy.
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

// review never returns steps. It records in the Decision what is still unfinished: events to wait for, and problems.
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

// quorumIsGone reports whether so many voters are gone that the rest cannot form a quorum, and if so notes the problem.
// A voter is gone if it neither runs nor responds, and it is either revoked or has lost its data.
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
