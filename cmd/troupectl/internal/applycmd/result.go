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

// A failure must last to count: a member may be slow to load a file, and retries a failed backup by itself.
const (
	// settleTime is how long a failure may last after the last step, and recheckTime in a run without steps.
	settleTime  = 20 * time.Second
	recheckTime = 5 * time.Second
	// loadTime is how long after a delivery a member has either loaded the files or reported that it cannot.
	loadTime = 3 * time.Second
	// firstBaseTime outlasts the timeouts of a bucket that does not answer. The first base of a large database takes
	// longer, which is no failure.
	firstBaseTime = time.Minute
)

// finish ends a run that has no step left. It says "Done" only after it has checked what the steps have achieved.
//
// That each member runs the installed program with troupe.yaml needs no check here. Any other process is among the
// planner's facts, and so has led to a restart or to a problem.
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

// checkSharing tests the backup's directory in every run, because a host may have lost its mount at a reboot.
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

// checkInstallations looks on the hosts for what the members' metrics do not show.
func (r *run) checkInstallations(ctx context.Context, f facts) error {
	errs := make([]error, len(f.Hosts))
	inParallel(f.Hosts, func(i int, h planner.Host) {
		if h.Want.Name != "" && h.Access == planner.Locked {
			dir := backupDir(h.Want.Settings)
			found, _ := r.hosts[h.Address].call(ctx, nil, "installation", dir) // checkSharing reports a directory that hangs
			errs[i] = installationFaults(h, dir, found)
		}
	})
	return errors.Join(errs...)
}

// installationFaults explains the output of the function installation in host.bash.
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

// checkMembers asks the members until doctor's checks pass, or a failure has lasted. It writes no key.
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
		reading.BackupStatus, _ = r.cluster.get(ctx, endpoint, s, backuphealth.StatusPath) // it only adds the reason
	}
	return reading, err
}
