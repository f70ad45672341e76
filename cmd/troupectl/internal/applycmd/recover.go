package applycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

// `apply --recover` handles a lost quorum. It builds the snapshot recovery/recovered.db from the surviving member with
// the best data, and then restores that file as --restore does. Before it stops a survivor, it saves a "stale" snapshot
// of it, which needs no quorum. All these files stay in the cluster directory, so that the next run can continue an
// interrupted recovery.

func (r *run) recoveryFile(name ...string) string {
	return filepath.Join(r.dir.Path, "recovery", filepath.Join(name...))
}

func (r *run) recovered() string { return r.recoveryFile("recovered.db") }

func stamp() string { return time.Now().UTC().Format(clusterdir.StampLayout) }

// recoverQuorum builds recovered.db, unless it continues an interrupted recovery that has already built that file. It
// then restores recovered.db on all members.
func (r *run) recoverQuorum(ctx context.Context) error {
	earlier, err := r.observeEarlierRecovery(ctx)
	if err != nil {
		return err
	}
	if earlier.ResumesRecovery() || earlier.FinishedRecovery() {
		r.say("Continuing the interrupted recovery.")
	} else {
		r.flags.Again = true // restore even if an earlier recovery has restored an identical file
		if err := r.makeRecovered(ctx); err != nil || r.dryRun {
			return err
		}
	}
	if !earlier.FinishedRecovery() { // a finished recovery needs only the final checks
		r.snapshot, r.users = r.recovered(), replay.UsersOfRestorePoint
		if err := r.readSnapshot(ctx); err != nil {
			return err
		}
	}
	if err := r.converge(ctx); err != nil || r.dryRun {
		return err
	}
	return r.endRecovery()
}

// observeEarlierRecovery looks for recovered.db, the snapshot that an earlier run of --recover has built. If the file
// exists, it reads the state of the hosts and the cluster as if the file had been passed to --restore. Otherwise it
// returns empty facts.
func (r *run) observeEarlierRecovery(ctx context.Context) (facts, error) {
	info, err := snapshotfile.Verify(ctx, r.recovered(), false, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return facts{}, nil
	} else if err != nil {
		return facts{}, fmt.Errorf("%s: %w; move it away, and run apply again", r.recovered(), err)
	}
	defer func(flags planner.Flags) { r.flags = flags }(r.flags)
	r.flags.Revision = info.Revision
	if r.flags.Restore.File, err = digestOf(r.recovered()); err != nil {
		return facts{}, err
	}
	return r.observe(ctx)
}

// planRecovery reads the state of the hosts and the cluster, and returns which members survive the lost quorum and
// which are lost. If no member returns a member list, it also reads the other hosts in the survivors' initial-cluster
// setting, which are the hosts of revoked members.
func (r *run) planRecovery(ctx context.Context) (facts, planner.Recovery, error) {
	f, err := r.observe(ctx)
	if err != nil {
		return f, planner.Recovery{}, err
	}
	known := len(f.Hosts)
	listed := slices.ContainsFunc(f.Hosts, func(h planner.Host) bool { return h.Entry.PeerURL != "" })
	addresses := slices.DeleteFunc(slices.Sorted(maps.Keys(f.ConfiguredMembers())), func(address string) bool {
		return f.Host(address).Address != "" || listed
	})
	for _, address := range addresses {
		f.Hosts = append(f.Hosts, planner.Host{Address: address})
	}
	r.connect(ctx, addresses)
	r.observeHosts(ctx, f.Hosts[known:])
	recovery, problems := f.Recover()
	if len(problems) == 0 && len(recovery.Survivors) == 0 && len(r.staleSnapshots()) == 0 {
		problems = []string{`no member runs or has data. If their volumes are not mounted, mount them. Otherwise restore ` +
			`the backup, as "Restore" in docs/apply.md shows`}
	}
	return f, recovery, r.failure(planner.Decision{Problems: problems})
}

func (r *run) makeRecovered(ctx context.Context) error {
	f, recovery, err := r.planRecovery(ctx)
	if err != nil {
		return err
	}
	r.begin("")
	if r.dryRun {
		r.printRecovery(r.out, recovery)
		return nil
	}
	if err := cli.Confirm(ctx, r.env, r.yes, func(out io.Writer) { r.printRecovery(out, recovery) }); err != nil {
		return err
	}
	if !r.yes { // the quorum may have returned while apply waited for the confirmation
		if f, recovery, err = r.planRecovery(ctx); err != nil {
			return err
		}
	}
	if err := r.stopSurvivors(ctx, f, recovery); err != nil {
		return err
	}
	if err := r.continueFromBest(ctx, recovery.Survivors); err != nil {
		return fmt.Errorf("%w\nThe survivors are stopped, and their data is unchanged. Their copies are in %s", err,
			r.recoveryFile())
	}
	return os.RemoveAll(r.recoveryFile("copies")) // the original data stays on the hosts
}

func hostNames(hosts []planner.Host) string {
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name())
	}
	return strings.Join(names, ", ")
}

func (r *run) printRecovery(out io.Writer, recovery planner.Recovery) {
	say := func(text string) { fmt.Fprintln(out, cli.Text(text)) }
	say("The cluster has lost its quorum.")
	for _, h := range recovery.Survivors {
		switch {
		case !h.Data:
			say(fmt.Sprintf("%s runs at revision %d, but its files have vanished.", h.Name(), h.Revision))
		case h.Responds:
			say(fmt.Sprintf("%s runs at revision %d, and its WAL may have later writes.", h.Name(), h.Revision))
		default:
			say(h.Name() + " is stopped, and has data.")
		}
	}
	if lost := strings.Join(recovery.Lost, ", "); len(recovery.Lost) > recovery.Voters/2 {
		say("WRITES THAT ONLY " + lost + " HAD ARE LOST, and nobody can know whether there are any. If those members can " +
			"return with their data, start them instead, which loses nothing.")
	} else if lost != "" {
		say("The data of " + lost + " is not used. If the survivors' files are sound, they have every acknowledged write.")
	}
	say("Writes that had timed out may appear.")
	r.report.Planned = []string{
		"save a snapshot of each survivor that runs, in " + r.recoveryFile(),
		hostNames(recovery.Stopped) + ": stop the service, and disable it",
		"copy the survivors' data to this machine, and make a snapshot of the best copy with all writes in its WAL",
		"show what that copy gives up, and the plan that restores it on all members",
	}
	say("Plan:")
	for i, line := range r.report.Planned {
		say(fmt.Sprintf("%3d. %s", i+1, line))
	}
	say("")
}

// stopSurvivors saves a snapshot of each survivor that still responds, and then stops the survivors. The snapshots come
// first, because a running member whose files were deleted may hold the only copy of the data in its open files.
func (r *run) stopSurvivors(ctx context.Context, f facts, recovery planner.Recovery) error {
	if err := os.MkdirAll(r.recoveryFile(), 0o700); err != nil {
		return err
	}
	r.begin("saving the survivors' snapshots")
	for _, h := range recovery.Survivors {
		if !h.Responds {
			continue
		}
		file := r.recoveryFile("stale-" + h.Name() + "-" + stamp() + ".db")
		if err := r.cluster.saveSnapshot(ctx, f.endpoints[h.Address], file, true); err != nil {
			return fmt.Errorf(`nothing was stopped, because the snapshot of %s was not saved: %w. Remove the cause. If its `+
				`files are in place, you can instead run "systemctl stop troupe" on %s, and then apply --recover again`,
				h.Name(), err, h.Address)
		}
		r.say(h.Name() + ": saved " + file)
	}
	r.begin("stopping the survivors")
	for _, h := range recovery.Stopped {
		line := h.Name() + ": stop the service, and disable it"
		r.say(line)
		r.report.Done = append(r.report.Done, line)
		if err := r.hosts[h.Address].do(ctx, "stop"); err != nil {
			return fmt.Errorf("%s: %w", h.Name(), err)
		}
	}
	return nil
}

// endRecovery renames the folder recovery/ to recovery-TIME/ once the cluster serves again. Otherwise a recovery months
// later would mistake the old snapshots for snapshots of its own survivors.
func (r *run) endRecovery() error {
	kept := r.recoveryFile() + "-" + stamp()
	if err := os.Rename(r.recoveryFile(), kept); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	r.say("The snapshots of the recovery are in " + kept + ". Delete them when you no longer need them.")
	return nil
}
