package recoverycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/values"
)

const revertHelp = `Puts keys back as they were at a revision or a time, on the running cluster: it restores what was
deleted or overwritten, and deletes what was created. It prints its plan, and asks before it writes.

It reads the cluster's history. A compacted revision and --chain need the continuous backup.
--to-time takes the backup's exact times. Without one it takes the members' notes, and refuses if the keys
changed too near to that time.
--by reverts a key only if the backup has every change of it since then, and all are that user's.
It keeps or undoes each transaction whole: if one of its keys stays, or is not among those named, all stay.
A key that a client writes after the plan was made is kept and reported.
So is a key with a live lease, unless it had none at the target, and the key of a lock or an election.
A deleted key returns to its old lease. If that has ended, the key is skipped, unless you pass --lease-ttl.
More than --max-txn-ops keys, or more than 1 MiB, take several transactions.
A plan that does not fit a quota is refused.`

// reverter holds the flags and the state of one run of `troupectl revert`.
type reverter struct {
	env    *cli.Env
	cmd    *cobra.Command
	client *clientv3.Client

	keys                selection
	to                  bound
	backup              source
	temp                scratch
	prefix, yes, dryRun bool
	keep                keptRevisions
	by                  string
	keepWords           []string
	txnOpsMax           int
	ignoreQuota         bool
	display             values.Display
	leaseOptions
}

// Revert returns the revert command.
func Revert(e *cli.Env) *cobra.Command {
	r := reverter{env: e}
	r.cmd = &cobra.Command{
		Use: "revert KEY {--to-revision N | --to-time T}", Short: "Put keys back as they were at an earlier moment",
		Args: cli.Args(1, 1), Long: revertHelp,
		Example: "  troupectl revert /config/ --prefix --to-revision 4711 --diff\n" +
			"  troupectl revert /config/ --prefix --to-revision 4711 --keep-after 4712  # undo only revision 4712\n" +
			"  troupectl revert /config/ --prefix --to-time '10 minutes ago'\n" +
			"  troupectl revert /config/ --prefix --to-time '10 minutes ago' --by deployer\n" +
			"  troupectl revert /config/limits --to-time '2 days ago' --url /backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			target, err := r.parse(args)
			if err != nil {
				return err
			}
			r.client, err = e.Writer(cmd.Context())
			if err != nil {
				return err
			}
			defer r.client.Close()
			return r.run(cmd.Context(), target)
		},
	}
	r.to.addFlags(r.cmd, "to", "Go back to this time", "Go back to this revision")
	r.backup.addFlags(r.cmd)
	r.temp.addFlag(r.cmd)
	r.display.AddFlags(r.cmd)
	f := r.cmd.Flags()
	f.BoolVar(&r.prefix, "prefix", false, "Revert all keys that begin with KEY")
	f.StringVar(&r.keys.namespace, "kubernetes-namespace", "",
		"Of the keys with the prefix, revert only this Kubernetes namespace and the objects in it")
	f.StringVar(&r.by, "by", "", "Revert only the keys that this `user` alone has changed; needs the continuous backup")
	f.Int64Var(&r.keep.after, "keep-after", 0, "Leave alone the keys that were written or deleted after this `revision`")
	f.StringSliceVar(&r.keepWords, "keep-revisions", nil,
		"Leave alone the keys that were last written or deleted at these `revisions`, as in 12,15-17")
	f.DurationVar(&r.leaseTTL, "lease-ttl", 0, "Also restore keys whose lease has ended, on new leases with this TTL")
	f.BoolVar(&r.includeLeased, "include-leased", false,
		"Also delete and overwrite keys with a live lease, which running clients own")
	f.BoolVar(&r.includeLocks, "include-locks", false,
		"Also revert the keys of locks and elections, which can give a lock two owners")
	f.BoolVar(&r.ignoreQuota, "ignore-quota", false, "Write even if the plan does not seem to fit a quota")
	f.IntVar(&r.txnOpsMax, "max-txn-ops", txnOpsDefault, "The most keys in one transaction")
	f.BoolVarP(&r.yes, "yes", "y", false, "Do not ask for a confirmation")
	f.BoolVar(&r.dryRun, "dry-run", false, "Print the plan, and change nothing")
	for _, name := range []string{
		"by", "kubernetes-namespace", "keep-after", "keep-revisions", "lease-ttl", "max-txn-ops",
	} {
		cli.CompleteFlag(r.cmd, name)
	}
	cli.Decimal(f.Lookup("keep-after"))
	return r.cmd
}

// parse checks the command line, and returns the revision or time to go back to.
func (r *reverter) parse(args []string) (replay.Target, error) {
	timeline := r.historyCommand(args[0])
	target, err := r.to.target(r.cmd, r.env.Err)
	switch {
	case err != nil:
		return target, err
	case target.Latest():
		return target, fmt.Errorf("name the moment with --to-revision or --to-time; `%s` lists revisions", timeline)
	case r.by != "" && r.backup.location() == "":
		return target, errAuthorsNeedBackup
	case target.Revision == 0 && r.backup.location() == "" && r.meansBackup():
		return target, errors.New("the backup has no URL: name it with --url or TROUPECTL_BACKUP_URL\n" +
			"  to take the time from the members' notes instead, leave out the backup's flags, and unset its variables")
	case r.cmd.Flags().Changed("keep-after") && r.keep.after <= 0:
		return target, errors.New("--keep-after must be positive")
	case r.txnOpsMax <= 0:
		return target, errors.New("--max-txn-ops must be positive")
	case r.keys.namespace != "" && !r.prefix:
		return target, errors.New("--kubernetes-namespace needs --prefix, as in /registry/ --prefix")
	}
	// Check the output format first. Otherwise the error below could ask for a --diff that this check then rejects.
	if err := r.display.Check(r.env); err != nil {
		return target, err
	}
	if r.display.AskedToDecode() && !r.display.Diffs {
		return target, errors.New("--decode or --decoder needs --diff, without which the plan shows no values")
	}
	r.keys.exact = !r.prefix
	return target, cmp.Or(r.keys.parse(r.cmd, args), r.keep.parseSpans(r.keepWords), checkLeaseTTL(r.cmd, r.leaseTTL),
		checkAuthor(r.cmd, r.by))
}

func (r *reverter) run(ctx context.Context, target replay.Target) error {
	plan, err := r.plan(ctx, target)
	if err == nil && r.display.Diffs {
		err = r.addDiffs(ctx, plan)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if len(plan.keys) == 0 && !r.prefix {
		fmt.Fprintln(r.env.Err, "Only this one key was compared. For all keys that begin with it, add --prefix.")
	}
	if err := r.checkSpace(ctx, plan); err != nil {
		if !r.dryRun {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		fmt.Fprintln(r.env.Err, "Warning:", cli.Lines(err.Error()))
	}
	if r.dryRun || len(plan.batches) == 0 {
		return cli.Print(r.env, r.report(plan), func(w io.Writer) {
			r.printPlan(w, plan)
			fmt.Fprintln(w, "Nothing was changed.")
		})
	}
	if err := cli.Confirm(ctx, r.env, r.yes, func(w io.Writer) { r.printPlan(w, plan) }); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if len(plan.batches) > 1 { // print the command now, because a killed process could not print it later
		fmt.Fprintln(r.env.Err, "If this is interrupted, continue with:", r.continueCommand(plan))
	}
	written, err := r.write(ctx, plan)
	return r.conclude(plan, written, err)
}
