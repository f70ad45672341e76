package applycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/doctor"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto/backuphealth"
)

// The waiting times of checkMembers. A failed check is reported only if it persists, because a member may be slow to
// load a file, and retries a failed backup by itself.
const (
	// settleTime is how long a check may keep failing after the run's last step. recheckTime applies instead if the run
	// has taken no step.
	settleTime  = 20 * time.Second
	recheckTime = 5 * time.Second
	// loadTime is the time, after apply has delivered files to a member, within which the member either loads them or
	// reports that it cannot.
	loadTime = 3 * time.Second
	// firstBaseTime is how long apply waits for the first base backup. It exceeds the timeouts of an unresponsive bucket,
	// so such a bucket shows as a failure. The first base backup of a large database may take longer, which causes only a
	// warning.
	firstBaseTime = time.Minute
)

// finish ends a run that has no step left. It prints "Done" only after it has checked the backup directory, the
// installations and the members' health. With --to-etcd it skips these checks.
//
// finish need not check that each member runs the installed binary with troupe.yaml. Package planner detects a member
// that runs any other binary or settings, and has already had that member restarted or has reported a problem.
func (r *run) finish(ctx context.Context, f facts, last planner.Decision) error {
	err := errors.Join(r.failure(last), r.dir.SaveRecord(f.Remember(last)))
	if f.BackupApplied() && !r.toEtcd {
		warn(r.env.Err, r.dir.FollowBackup())
	}
	if err == nil && !r.toEtcd {
		r.begin("checking the result")
		err = errors.Join(r.checkSharing(ctx, f), r.checkInstallations(ctx, f), r.checkMembers(ctx, f))
	}
	switch err = errors.Join(err, r.unseen); {
	case err != nil && len(r.report.Done) > 0:
		return fmt.Errorf("the steps above have taken effect, but this is left:\n%w", err)
	case err != nil:
		return err
	case len(r.report.Done) == 0:
		r.say("Nothing to do.")
	case r.toEtcd:
		r.say("Done. The members run etcd, and serve at " + r.dir.Endpoints())
	default:
		r.say("Done. The members serve at " + r.dir.Endpoints())
	}
	return nil
}

// checkSharing tests that all hosts can write and read the shared backup directory. It runs at the end of apply even if
// no step was needed, because a host may have lost the mount at a reboot.
func (r *run) checkSharing(ctx context.Context, f facts) error {
	faults := r.testBackup(ctx, f.Hosts, false)
	if len(faults) == 0 {
		return nil
	}
	var lines []string
	for _, h := range f.Hosts {
		if fault := faults[h.Address]; fault != "" {
			lines = append(lines, h.Name()+": "+fault)
		}
	}
	return errors.New(strings.Join(lines, "\n") + "\nThen restart each member whose directory was missing or is newly " +
		"mounted, one at a time, and run apply again")
}

// checkInstallations checks each host for two faults that the members' metrics do not show: a troupe binary that is not
// the package's, and a backup directory that the systemd unit makes read-only.
func (r *run) checkInstallations(ctx context.Context, f facts) error {
	errs := make([]error, len(f.Hosts))
	inParallel(f.Hosts, func(i int, h planner.Host) {
		if h.Want.Name != "" && h.Access == planner.Locked {
			dir := backupDir(h.Want.Settings)
			found, _ := r.hosts[h.Address].call(ctx, nil, "installation", dir) // checkSharing reports a hung directory
			errs[i] = installationFaults(h, dir, found)
		}
	})
	return errors.Join(errs...)
}

// installationFaults turns found, the output of the shell function installation in host.bash, into errors with advice.
func installationFaults(h planner.Host, backupDir, found string) (err error) {
	if strings.Contains(found, "foreign-program") {
		err = fmt.Errorf(`%s: /usr/bin/troupe on %s is not the package's program. Remove any diversion that `+
			`"dpkg-divert --list /usr/bin/troupe" shows, install the package again with "dpkg -i", and run apply again`,
			h.Name(), h.Address)
	}
	if strings.Contains(found, "read-only-backup") {
		err = errors.Join(err, fmt.Errorf(`%s: the unit on %s does not let the member write %s. Add these lines with `+
			`"systemctl edit troupe", and restart the member:`+"\n  %s", h.Name(), h.Address, backupDir,
			strings.Join(clusterdir.BackupDropIn(backupDir), "\n  ")))
	}
	return err
}

// checkMembers polls the members until the checks that apply shares with `troupectl doctor` pass. It returns an error
// if a check still fails after settleTime, or after recheckTime in a run without steps. A shorter --timeout replaces
// either time. checkMembers writes no key.
func (r *run) checkMembers(ctx context.Context, f facts) error {
	failureTime, pendingTime := recheckTime, time.Duration(0)
	if len(r.report.Done) > 0 {
		failureTime, pendingTime = settleTime, firstBaseTime
	}
	if err := pause(ctx, loadTime-time.Since(r.delivered)); err != nil {
		return err
	}
	for began := time.Now(); ; {
		o := r.readOutcome(ctx, f)
		waited := time.Since(began)
		switch failed := len(o.Failures) > 0; {
		case failed && waited >= min(failureTime, r.timeout):
			return errors.New(strings.Join(o.Failures, "\n"))
		case failed, o.BackupPending && waited < min(pendingTime, r.timeout):
		default:
			r.explain(o)
			return nil
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

func (r *run) explain(o doctor.Outcome) {
	if o.BackupPaused {
		r.say(`The continuous backup goes on once the former cluster has been silent for two minutes. Check that with ` +
			`"troupectl doctor".`)
	}
	if o.BackupPending {
		r.warnOnce(`the backup reports no failure, but cannot be restored yet, because its first base is not complete. ` +
			`Check it later with "troupectl doctor"`)
	}
}

func (r *run) readOutcome(ctx context.Context, f facts) doctor.Outcome {
	members := slices.DeleteFunc(slices.Clone(f.Hosts), func(h planner.Host) bool { return h.Want.Name == "" })
	readings := make([]doctor.Reading, len(members))
	errs := make([]error, len(members))
	inParallel(members, func(i int, h planner.Host) { readings[i], errs[i] = r.read(ctx, h, f.endpoints[h.Address]) })
	o := doctor.CheckOutcome(readings)
	for i, err := range errs {
		if err != nil {
			o.Failures = append(o.Failures, fmt.Sprintf(`%s could not be checked: %v. "troupectl doctor" says more`,
				members[i].Name(), err))
		}
	}
	return o
}

func (r *run) read(ctx context.Context, h planner.Host, endpoint string) (_ doctor.Reading, err error) {
	s := h.Want.Settings
	reading := doctor.Reading{Name: h.Name(), Lists: map[string][]byte{}, BacksUp: s.Text("backup-url") != ""}
	for _, list := range clusterdir.RevocationLists() {
		if list.In(s) {
			reading.Lists[list.Flag] = r.hosts[h.Address].files[list.File]
		} else if len(h.Want.Files[list.File].Serials) > 0 && r.dir.FromEtcd == nil {
			r.warnOnce(fmt.Sprintf("%s does not load %s/%s, because %s says so. THE DIRECTORY'S REVOCATIONS DO NOT COUNT "+
				"THERE, unless you add them to its own list", h.Name(), clusterdir.ConfigDir, list.File,
				r.dir.OwnSettingsFile(h.Name())))
		}
	}
	if reading.BacksUp && r.dir.BackupKeyIsUnused(s) {
		r.warnOnce(fmt.Sprintf("backup-encrypt-to lacks the public key of %s, SO THAT KEY CANNOT RESTORE THE BACKUP. Add "+
			"it, or make sure that you have another secret key", r.dir.BackupKey()))
	}
	reading.Metrics, err = r.cluster.get(ctx, endpoint, s, "/metrics")
	if reading.BacksUp {
		// The status page only adds the reason for a failing backup, so an error is ignored.
		reading.BackupStatus, _ = r.cluster.get(ctx, endpoint, s, backuphealth.StatusPath)
	}
	return reading, err
}
