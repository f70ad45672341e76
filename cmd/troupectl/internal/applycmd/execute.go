package applycmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/sshhost"
)

// workDir is the directory on a host to which a package is uploaded before it is installed.
const workDir = "/var/cache/troupe-apply"

// task is a step of the plan, together with everything that is needed to execute it.
type task struct {
	*run
	planner.Step
	facts facts
	// on holds the planner's facts about the step's host, and host is the connection to that host.
	on   planner.Host
	host *host
	// stamp is the suffix, with the current time, for the old files that the step renames or copies in order to keep them.
	stamp string
}

var executors = map[planner.Kind]func(task, context.Context) error{
	planner.Install:              task.install,
	planner.Prepare:              task.prepare,
	planner.Deliver:              task.deliver,
	planner.UpdateInitialCluster: task.updateInitialCluster,
	planner.Restart:              task.restart,
	planner.Reconfigure:          task.reconfigure,
	planner.Reload:               task.reload,
	planner.Remove:               task.remove,
	planner.Clear:                task.clear,
	planner.Stage:                task.stage,
	planner.Swap:                 task.swap,
	planner.Release:              task.release,
	planner.UpdateFolder:         task.updateFolder,
	planner.SaveSnapshot:         task.saveSnapshot,
	planner.Halt:                 task.halt,
	planner.Move:                 task.move,
	planner.MoveBack:             task.moveBack,
	planner.Downgrade:            task.downgrade,

	planner.Start:  func(t task, ctx context.Context) error { return t.host.do(ctx, "launch", "start") },
	planner.Stop:   func(t task, ctx context.Context) error { return t.host.do(ctx, "stop") },
	planner.Unmark: func(t task, ctx context.Context) error { return t.host.do(ctx, "unmark", markBootstrap) },
	planner.Begin:  func(task, context.Context) error { return nil }, // take has already saved this step in the record

	planner.RemoveDropIn: func(t task, ctx context.Context) error {
		return t.host.do(ctx, append([]string{"remove_dropins"}, t.DropIns...)...)
	},
	planner.TestBackup: func(t task, ctx context.Context) error {
		t.backupFaults = t.testBackup(ctx, t.facts.Hosts, true)
		return nil
	},
	planner.EnableUsers: func(t task, ctx context.Context) error { return t.cluster.enableUsers(ctx, t.facts.confirming) },
	planner.Add: func(t task, ctx context.Context) error {
		return t.cluster.addLearner(ctx, t.facts.confirming, t.on.Want.PeerURL)
	},
}

func (r *run) execute(ctx context.Context, f facts, s planner.Step) error {
	t := task{run: r, Step: s, facts: f, on: f.Host(s.Address), host: r.hosts[s.Address],
		stamp: "before-" + stamp()}
	err := executors[s.Kind](t, ctx)
	if ctx.Err() == nil && t.dispensable(err) {
		t.host.giveUp(err)
		return nil
	}
	return err
}

// dispensable reports whether the run can go on without the host on which this step has failed with err, for example
// because the host's disk is read-only. err must be the failure or the timeout of a command on the host, and one of
// these cases must apply:
//
//   - The step was to deliver files.
//   - The step was to stop or remove a revoked member, and no new member is waiting for that host. This case does not
//     apply during a restore, which must stop every old member that it can reach.
func (t task) dispensable(err error) bool {
	_, failed := errors.AsType[*sshhost.ExitError](err)
	retires := (t.Kind == planner.Stop || t.Kind == planner.Remove) && t.on.Want.Name == "" && t.flags.Restore.File == ""
	return (failed || errors.Is(err, sshhost.ErrTimeout)) && (t.Kind == planner.Deliver || retires)
}

func (t task) member() clusterdir.Member {
	m, _ := t.dir.Member(t.on.Want.Name) // only members in the cluster directory get settings
	return m
}

func (t task) config() []byte { return t.dir.Render(t.member(), t.BootstrapSettings) }

func (t task) upload(ctx context.Context, local string, to sshhost.File) error {
	file, err := os.Open(local)
	if err != nil {
		return err
	}
	defer file.Close()
	return t.host.session.Upload(ctx, to, file)
}

// install installs the package on the host. Before the old program is replaced, the new one checks the member's
// settings.
func (t task) install(ctx context.Context) error {
	if err := t.host.do(ctx, "workdir"); err != nil {
		return err
	}
	err := t.upload(ctx, t.deb, sshhost.File{Path: workDir + "/troupe.deb", Mode: 0o600, SHA256: t.debDigest})
	if err != nil {
		return err
	}
	if err := t.host.do(ctx, "unpack"); err != nil {
		return fmt.Errorf("--package %s: %w", t.deb, err)
	}
	if err := t.checkSettings(ctx, t.on, workDir+"/package"); err != nil {
		return err
	}
	if err := t.host.do(ctx, "install_package"); err != nil {
		return fmt.Errorf("the package was not installed; remove the cause, and run apply again: %w", err)
	}
	return nil
}

func (r *run) settingsFiles(name string) string {
	if _, err := os.Stat(r.dir.OwnSettingsFile(name)); err == nil {
		return r.dir.SettingsFile() + " or " + r.dir.OwnSettingsFile(name)
	}
	return r.dir.SettingsFile()
}

// prepare gives a host its settings and certificates for a first start. For a new cluster it first writes the bootstrap
// mark, a file in /etc/troupe/apply that is removed once the cluster runs, and it writes troupe.yaml last. So a host
// that has the cluster's settings without the mark has run before, even if an earlier apply was interrupted.
func (t task) prepare(ctx context.Context) error {
	if t.BootstrapSettings.New {
		if err := t.host.do(ctx, "mark", markBootstrap); err != nil {
			return err
		}
	}
	if err := errors.Join(t.shareBackup(ctx), t.deliver(ctx)); err != nil {
		return err
	}
	_, err := t.write(ctx, "configure", t.config())
	return err
}

func (t task) shareBackup(ctx context.Context) error {
	dir := backupDir(t.on.Want.Settings)
	if dir == "" || inDataVolume(dir) || t.on.Data && dir == backupDir(t.on.Config.Settings) {
		return nil
	}
	_, err := t.host.call(ctx, []byte(strings.Join(clusterdir.BackupDropIn(dir), "\n")), "share", dir)
	if t.on.Backup != planner.BackupMissing {
		t.host.claimBackup(ctx, dir)
	}
	return err
}

// write passes a new troupe.yaml to the named shell function of host.bash, the script that apply runs on the host. That
// function keeps a copy of the old file if the operator's own settings or comments in it would otherwise be lost.
func (t task) write(ctx context.Context, function string, config []byte) (string, error) {
	var suffix string
	for line := range bytes.Lines(t.host.files[clusterdir.ConfigFile]) {
		if t.Keep || bytes.Contains(line, []byte("#")) && !bytes.Contains(config, line) {
			suffix = t.stamp
		}
	}
	return t.host.call(ctx, config, function, suffix)
}

func (t task) deliver(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(t.Files)) {
		content, err := t.dir.Content(t.on.Want.Name, name, t.Files[name])
		if err != nil {
			return err
		}
		if _, err := t.host.call(ctx, content, "put", clusterdir.ConfigDir+"/"+name); err != nil {
			return fmt.Errorf("%s was not delivered: %w", name, err)
		}
	}
	return nil
}

func (t task) updateInitialCluster(ctx context.Context) error {
	_, err := t.write(ctx, "configure", clusterdir.UpdateInitialCluster(t.host.files[clusterdir.ConfigFile],
		t.BootstrapSettings))
	return err
}

func (t task) updateFolder(context.Context) error {
	return t.dir.UpdateFolder(t.member(), t.BootstrapSettings, t.Keep)
}

// remove removes a revoked member from the cluster.
//
// If the member is one of only two voters, it must vote for its own removal, so it is stopped only afterwards. Its
// service is disabled before the removal, because afterwards no member list has its address, and an interrupted apply
// could not find the host again.
func (t task) remove(ctx context.Context) error {
	if t.host.broken != nil {
		t.warnOnce(fmt.Sprintf("the host of the revoked %s is broken, so it counts as lost, and YOU MUST SWITCH IT OFF: %v",
			t.Name, t.host.broken))
	}
	if t.Transferee == "" {
		i := slices.IndexFunc(t.facts.Hosts, func(h planner.Host) bool {
			return h.Ready && h.Entry.ID != 0 && h.Address != t.Address
		})
		if i < 0 {
			return t.cluster.remove(ctx, t.facts.confirming, t.on.Entry.ID)
		}
		return t.cluster.remove(ctx, t.facts.endpoints[t.facts.Hosts[i].Address], t.on.Entry.ID)
	}
	if t.Stops {
		if err := t.host.do(ctx, "disable"); err != nil {
			return err
		}
	}
	if err := t.cluster.handOver(ctx, t.facts.endpoints[t.Address], t.facts.Host(t.Transferee).Entry.ID); err != nil {
		return err
	}
	if err := t.cluster.remove(ctx, t.facts.endpoints[t.Transferee], t.on.Entry.ID); err != nil || !t.Stops {
		return err
	}
	return t.host.do(ctx, "stop")
}

func (t task) clear(ctx context.Context) error {
	for _, s := range []planner.Settings{t.on.Want.Settings, t.on.Config.Settings} {
		if wal := s.Text("wal-dir"); wal != "" && t.on.Data {
			return fmt.Errorf("the revoked member has a wal-dir, so move %s and %s aside yourself, and run apply again",
				wal, dataDir(s))
		}
	}
	for _, dir := range dataDirs(t.on.Want.Settings, t.on.Config.Settings) {
		if err := t.host.do(ctx, "set_aside", t.stamp, dir); err != nil {
			return err
		}
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(t.Files)),
		func(name string) bool { return name == planner.PeerCertificate })
	return t.host.do(ctx, slices.Concat([]string{"retire", t.stamp}, names)...)
}
