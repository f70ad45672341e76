package planner

import (
	"fmt"
	"slices"
)

// Checks are the results of checking a member's host. Each text describes the problem and its remedy, and is empty if
// the check has passed. A failed check holds back only the steps that it concerns:
//
//	check     holds back
//	Unit      every start on the host, and all restarts
//	Ports     the first start on the host, and all restarts
//	Settings  every step that delivers settings
//	Backup    a bootstrap, and the restarts that move the backup
//	Etcd      the move from etcd, and the way back
//
// If a host that needs a restart fails Unit or Ports, the restarts of the other members are held back too, because a
// rolling change that cannot finish would leave the members with different settings or versions.
type Checks struct {
	// Unit is set if the systemd service would run anything other than the package's program with troupe.yaml.
	Unit string
	// Ports is set if another program listens on a port that the member's settings use.
	Ports string
	// Settings is the error from running `troupe check` on the wanted settings.
	Settings string
	// Backup is the failure of the step TestBackup on this host. BackupPending is true if the backup is in a directory,
	// and this run has not taken that step yet.
	Backup        string
	BackupPending bool
	// Etcd describes how etcd's installation differs from the installation that init has read.
	Etcd string
	// UnusedDropIns are the systemd drop-ins that apply wrote for former backup directories, and that no wanted setting
	// uses any more.
	UnusedDropIns []string
}

// fit reports whether a member can start on the host with the wanted settings.
func (h Host) fit() bool { return h.Checks.Unit == "" && h.Checks.Ports == "" }

// reportChecks records the failed checks of a host as problems, except Checks.Etcd, which the move from or to etcd
// reports. Only faulty settings restrict the whole run, to the steps of allowRepairs. For the other checks, each of
// Next's tasks decides for itself whether they hold back its steps.
func (p *pass) reportChecks(h Host) {
	for _, fault := range []string{h.Checks.Unit, h.Checks.Ports, p.backupFault(h)} {
		if fault != "" {
			p.note(h.Name() + ": " + fault)
		}
	}
	if h.Checks.Settings != "" {
		p.refuse(allowRepairs, h.Checks.Settings)
	}
	for _, mistake := range h.Want.Mistakes {
		p.refuse(allowRepairs, "the settings have a mistake: "+mistake)
	}
}

func (w World) backupFault(h Host) string {
	if h.Backup == BackupMissing && w.on(guardBackupDir) {
		return fmt.Sprintf("the backup's directory %s is missing on %s, or does not respond; mount or create it, shared "+
			"by all hosts", h.Want.Settings[backupURL], h.Address)
	}
	return h.Checks.Backup
}

func (w World) backupFails() bool {
	return w.Directory.WrongKeys != "" || w.some(func(h Host) bool { return w.backupFault(h) != "" })
}

// testingBackup returns the step that tests the backup's directory, if a host for which isNew is true still needs that
// test. It returns no step if a check of the backup has already failed.
func (p *pass) testingBackup(isNew func(Host) bool) []Step {
	if p.backupFails() || !p.some(func(h Host) bool { return isNew(h) && h.Checks.BackupPending }) {
		return nil
	}
	return []Step{{Kind: TestBackup}}
}

// testMovedBackup returns the step that tests the new backup directory. It comes before the restarts that give the
// members another backup-url.
func (p *pass) testMovedBackup() []Step { return p.testingBackup(p.movesBackup) }

// mayChange reports whether the hosts' checks allow giving the existing member on h another program or other settings.
//
// The change is forbidden if any host that needs a change has a wrong systemd unit or a port in use. It is also
// forbidden if backup-url is to change, and a check of the backup has failed. The exception to both is a member whose
// restart was interrupted after it got the new settings. That member may finish its restart, if its own host passes the
// checks and its backup-url does not change again.
func (p *pass) mayChange(h Host) bool {
	unfit := p.some(func(o Host) bool { return p.own(o) && o.Data && p.outdated(o) && !o.fit() })
	badMove := p.some(p.movesBackup) && p.backupFails()
	resumes := h.Changing && h.fit() && !p.movesBackup(h)
	return !unfit && !badMove || resumes
}

// removeDropIns returns the steps that remove the unused systemd drop-ins. Such a drop-in ties the service to the mount
// of a former backup directory, so losing that mount would stop all members.
//
// A running member keeps its drop-in until it is ready with the new settings, because a failed restart brings the old
// settings back. For a stopped member the drop-in is removed first, because the missing mount may be what keeps the
// member from starting.
func (p *pass) removeDropIns() []Step {
	return p.each(func(h Host) bool {
		unneeded := h.ready() && !p.outdated(h) || h.stopped() && p.mayChange(h)
		return p.configured(h) && len(h.Checks.UnusedDropIns) > 0 && unneeded
	}, func(h Host) Step {
		s := RemoveDropIn.on(h)
		s.DropIns = slices.Clone(h.Checks.UnusedDropIns)
		return s
	})
}
