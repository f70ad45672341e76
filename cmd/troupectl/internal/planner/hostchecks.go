package planner

import (
	"fmt"
	"slices"
)

// Checks are the results of the checks of a member's host. Each text says what is wrong and names the remedy, and is
// empty if the check has passed. A failed check holds back only the steps that it concerns:
//
//	check     holds back
//	Unit      every start on the host, and all restarts
//	Ports     the first start on the host, and all restarts
//	Settings  every step that delivers settings
//	Backup    a bootstrap, and the restarts that move the backup
//	Etcd      the move from etcd, and the way back
//
// All restarts wait for one host, because a rolling change that cannot finish would leave the members different.
type Checks struct {
	// Unit is about the command of the service, which must be the package's program with troupe.yaml.
	Unit string
	// Ports names a port of the settings on which another program listens.
	Ports string
	// Settings has the complaint of `troupe check`.
	Settings string
	// Backup is the result of TestBackup. BackupPending means that the backup is in a directory, and that this run has
	// not taken that step yet.
	Backup        string
	BackupPending bool
	// Etcd says how etcd's installation differs from the one that init has read.
	Etcd string
	// UnusedDropIns are the drop-ins for former backup directories that none of the directory's settings uses.
	UnusedDropIns []string
}

// fit reports whether a member can start on the host with the directory's settings.
func (h Host) fit() bool { return h.Checks.Unit == "" && h.Checks.Ports == "" }

// reportChecks notes the failed checks of a host. The rows find out for themselves which steps those hold back.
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

// testingBackup returns the step that tests the backup's directory, if one of these hosts still needs that.
func (p *pass) testingBackup(isNew func(Host) bool) []Step {
	if p.backupFails() || !p.some(func(h Host) bool { return isNew(h) && h.Checks.BackupPending }) {
		return nil
	}
	return []Step{{Kind: TestBackup}}
}

// testMovedBackup comes before the restarts that give the members another backup-url.
func (p *pass) testMovedBackup() []Step { return p.testingBackup(p.movesBackup) }

// mayChange reports whether the checks let a member that has run get another program or other settings. A member whose
// restart was interrupted after it had got the new settings may always finish.
func (p *pass) mayChange(h Host) bool {
	unfit := p.some(func(o Host) bool { return p.own(o) && o.Data && p.outdated(o) && !o.fit() })
	badMove := p.some(p.movesBackup) && p.backupFails()
	resumes := h.Changing && h.fit() && !p.movesBackup(h)
	return !unfit && !badMove || resumes
}

// removeDropIns frees the members from the mount of a former backup, whose loss would stop them all. A member that runs
// keeps the drop-in until it is ready with its new settings, because a failed restart brings the old ones back. A
// stopped member loses it first, because the mount may be what keeps that member from starting.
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
