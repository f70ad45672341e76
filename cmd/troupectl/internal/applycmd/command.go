// Package applycmd implements `troupectl apply`, which makes the hosts match the cluster directory that `troupectl
// init` has created. It works in a loop: it reads the facts from the hosts and the cluster, asks package planner for
// the next steps, and carries them out.
package applycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

// defaultTimeout is the default of --timeout. It exceeds the 90 s for which a restarted follower may stay unready while
// the other members still resolve its name to an old address.
const defaultTimeout = 3 * time.Minute

type options struct {
	dir, deb, snapshot           string
	dryRun, yes, rehearse        bool
	again, overwrite, adoptHosts bool
	toEtcd, recovers             bool
	timeout                      time.Duration
	users                        replay.Users
}

// Command returns the apply command.
func Command(e *cli.Env) *cobra.Command {
	var o options
	cmd := cli.Leaf("apply", "Bring the hosts to the state in the directory of init", 0, 0,
		func(ctx context.Context, _ []string) error { return o.run(ctx, e) })
	cmd.Long = "Reads the hosts over ssh, prints a plan, asks, and carries it out. A second run continues an\n" +
		"interrupted one. The hosts need systemd, dpkg, and a login as root or with sudo without a password.\n" +
		"Only --dir says which cluster is meant: the ETCDCTL_* variables do not count."
	cmd.Example = "  troupectl apply --package troupe.deb   # after init or cert member, or to upgrade\n" +
		"  troupectl apply                        # after cert revoke or renew, or an edit of settings.yaml\n" +
		"  troupectl apply --restore backup.db\n" +
		"  troupectl apply --recover              # after a lost quorum and cert revoke of the lost members\n" +
		"  troupectl apply --to-etcd              # after init --from-etcd and apply, to go back"
	f := cmd.Flags()
	f.StringVar(&o.dir, "dir", clusterdir.DefaultPath, "`directory` with the cluster's CAs and folders")
	f.StringVar(&o.deb, "package", "", "install this Debian package `file` on all hosts")
	f.StringVar(&o.snapshot, "restore", "", "replace the data of all members with this snapshot `file`")
	f.StringVar((*string)(&o.users), "users", "",
		"with --restore, whose users to keep if they differ: moment for the file's, or latest for the running cluster's")
	cli.CompleteFlag(cmd, "users", string(replay.UsersOfRestorePoint), string(replay.UsersLatest))
	f.BoolVar(&o.again, "again", false, "with --restore, also if that file has been restored before")
	f.BoolVar(&o.rehearse, "print", false, "with --restore, only try the file here and print the steps; contact nothing")
	f.BoolVar(&o.overwrite, "overwrite", false, "replace an edited troupe.yaml, and keep a copy")
	f.BoolVar(&o.adoptHosts, "adopt", false,
		"first take the hosts' members, certificates and revocations into an older copy of the directory")
	f.BoolVar(&o.recovers, "recover", false, "continue from the best survivor of a lost quorum")
	f.BoolVar(&o.toEtcd, "to-etcd", false, "give the members of a cluster from init --from-etcd back to etcd")
	f.BoolVar(&o.dryRun, "dry-run", false, "only print the plan")
	f.BoolVar(&o.yes, "yes", false, "do not ask")
	f.DurationVar(&o.timeout, "timeout", defaultTimeout, "time to wait for a member or a quorum")
	// This replaces the root command's hook, so that apply does not read the ETCDCTL_* variables.
	cmd.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return o.check(cmd) }
	return cmd
}

func (o *options) check(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if cmd.InheritedFlags().Lookup(f.Name) != nil && f.Name != "write-out" {
			err = fmt.Errorf("apply takes no --%s, because --dir says how to reach the cluster", f.Name)
		} else if f.Value.String() == "" { // as from an unset variable in a script
			err = fmt.Errorf("--%s is empty", f.Name)
		}
	})
	switch {
	case err != nil:
		return err
	case o.timeout <= 0:
		return errors.New("--timeout must be positive")
	case o.snapshot == "" && (o.again || o.rehearse || o.users != ""):
		return errors.New("--again, --print and --users need --restore")
	case o.toEtcd && (o.deb != "" || o.snapshot != "" || o.adoptHosts):
		return errors.New("--to-etcd takes no --package, --restore or --adopt")
	case o.recovers && (o.toEtcd || o.snapshot != "" || o.adoptHosts):
		return errors.New("--recover takes no --to-etcd, --restore or --adopt")
	case o.users.Check() != nil:
		return fmt.Errorf("--users=%w", o.users.Check())
	case o.adoptHosts && (o.dryRun || o.rehearse):
		return errors.New("--adopt changes the directory, so try it on a copy instead of with --dry-run or --print")
	}
	return nil
}

// report is the output with -w json.
type report struct {
	Planned []string `json:"planned"`
	Done    []string `json:"done"`
}

func (o *options) run(ctx context.Context, e *cli.Env) error {
	d, err := clusterdir.OpenWhole(o.dir, time.Now())
	if err != nil {
		return err
	}
	defer d.Close()
	warn(e.Err, d.Warnings)
	r := &run{options: *o, env: e, dir: d, out: e.Out,
		flags: planner.Flags{Again: o.again, Overwrite: o.overwrite, ToEtcd: o.toEtcd}}
	r.report = report{Planned: []string{}, Done: []string{}}
	if e.JSON() {
		r.out = e.Err
	}
	if err := r.readInputs(ctx); err != nil {
		return err
	}
	if o.rehearse {
		err = r.rehearseRestore()
	} else {
		defer r.hosts.close()
		err = errors.Join(r.reach(ctx), os.RemoveAll(r.scratch()))
	}
	if ctx.Err() != nil && len(r.report.Done) > 0 {
		fmt.Fprintln(e.Err, "The plan is unfinished, and members may be stopped. Run the same command again.")
	}
	// AdvisedError suppresses troupectl's general hints. They name flags that apply does not have, and they could be
	// triggered by words in a member's log that err quotes.
	if err != nil {
		err = cli.AdvisedError{Cause: err}
	}
	return errors.Join(err, cli.Print(e, r.report, func(io.Writer) {}))
}

// readInputs reads and checks the cluster directory, the package and the snapshot, before any host is contacted.
func (r *run) readInputs(ctx context.Context) (err error) {
	if r.dir.Local {
		return fmt.Errorf("%s is from init --local, and has no hosts; follow %s", r.dir.Path, r.dir.Steps())
	}
	switch {
	case r.toEtcd && r.dir.FromEtcd == nil:
		return fmt.Errorf(`%s is not from init --from-etcd, so its hosts have no etcd to go back to; follow "Go back" in `+
			"docs/migrating.md", r.dir.Path)
	case r.adoptHosts && r.dir.FromEtcd != nil:
		return errors.New(`--adopt cannot take the certificates of your own CA from the hosts. Use the newest copy of ` +
			`the directory, or follow "If the directory is lost" in docs/from-etcd.md`)
	}
	for i, m := range r.dir.Members {
		if slices.ContainsFunc(r.dir.Members[:i], func(other clusterdir.Member) bool { return other.Host == m.Host }) {
			return fmt.Errorf("several members are on %s, but apply runs one on each host; revoke one, or follow the "+
				"printed steps", m.Host)
		}
	}
	w, err := r.dir.Describe()
	if err = cmp.Or(err, r.dir.CheckFolders(), r.dir.CheckSettingsNames()); err != nil {
		return err
	}
	for _, h := range w.Hosts {
		if dir := backupDir(h.Want.Settings); dir != "" && !inDataVolume(dir) {
			if err := clusterdir.CheckBackupDir(dir); err != nil {
				return fmt.Errorf("%s: %w", r.dir.SettingsFile(), err)
			}
		}
	}
	if r.deb != "" {
		if r.flags.Package, r.debDigest, err = readPackage(ctx, r.deb); err != nil {
			return fmt.Errorf("--package %s: %w; take the .deb file of a release, as docs/installing.md says", r.deb, err)
		}
	}
	if r.snapshot != "" {
		return r.readSnapshot(ctx)
	}
	return nil
}
