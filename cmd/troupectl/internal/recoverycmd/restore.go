package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/storeactor"
)

// growingFor is how long after its last restore point a chain is assumed to be still growing. Even an idle cluster
// extends its chain every minute.
const growingFor = 2 * time.Minute

type restoreFlags struct {
	source
	to           bound
	member       snapshot.RestoreFlags
	memberFlags  *pflag.FlagSet
	snapshotFile string
	users        replay.Users
}

func restoreCommand(e *cli.Env) *cobra.Command {
	o := restoreFlags{memberFlags: pflag.NewFlagSet("member", pflag.ContinueOnError)}
	cmd := &cobra.Command{
		Use: "restore", Short: "Create a data directory or a snapshot file as of a moment", Args: cli.Args(0, 0),
		Long: "Replays the backup up to a moment, by default the latest, into the data directory of one member of a new\n" +
			"cluster. Run it for every member with the same moment.\n" + snapshot.DefaultsHelp +
			"Or write a --snapshot-file once, and restore that with `troupectl snapshot restore`, which adds the bump.\n" +
			"That bump passes every revision in the backup. For a file or a sole member, it also grows with the time since\n" +
			"the backup's end, to pass those of an earlier restore that has not been backed up yet.",
		Example: "  troupectl backup restore --url /backups --to-time '2026-12-26 14:01' --config-file troupe.yaml\n" +
			"  troupectl backup restore --url /backups --to-revision 4711 --snapshot-file before.db\n" +
			"  troupectl snapshot restore before.db --data-dir new.etcd",
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd, e) },
	}
	o.addFlags(cmd)
	o.to.addTargetFlags(cmd)
	o.member.Add(o.memberFlags)
	cmd.Flags().AddFlagSet(o.memberFlags)
	cmd.Flags().StringVar(&o.snapshotFile, "snapshot-file", "", "Write this new snapshot file, not a data directory")
	cmd.Flags().StringVar((*string)(&o.users), "users", "",
		"If users, roles or authentication have changed since the moment, which to restore: moment or latest")
	cli.CompleteFlag(cmd, "users", string(replay.UsersOfRestorePoint), string(replay.UsersLatest))
	return cmd
}

func (o *restoreFlags) check(cmd *cobra.Command, warnings io.Writer) (err error) {
	if err := o.users.Check(); err != nil {
		return fmt.Errorf("--users=%w", err)
	}
	if !cmd.Flags().Changed("snapshot-file") {
		return o.member.Complete(warnings)
	}
	if o.snapshotFile == "" || o.snapshotFile == "-" {
		return errors.New("--snapshot-file needs the name of a file")
	}
	o.memberFlags.VisitAll(func(f *pflag.Flag) {
		if f.Changed && (f.Name != "bump-revision" || o.member.BumpRevision > 0) {
			err = fmt.Errorf("--%s is for a data directory: pass it to `troupectl snapshot restore FILE` instead", f.Name)
		}
	})
	return err
}

func (o *restoreFlags) run(cmd *cobra.Command, e *cli.Env) error {
	ctx := cmd.Context()
	target, err := o.to.target(cmd, e.Err)
	if err = errors.Join(err, o.check(cmd, e.Err)); err != nil {
		return err
	}
	s, err := o.openFor(ctx, e, target)
	if err != nil {
		return err
	}
	plan, err := s.Choose(ctx, s.chains, target)
	if err != nil {
		return err
	}
	if o.snapshotFile != "" {
		return o.restoreFile(ctx, e, s, plan)
	}
	var result replay.Result
	several := false
	stop := func() {}
	r, err := snapshotfile.RestoreFrom(ctx, o.member.RestoreOptions, func(database string, members int) (err error) {
		several = members > 1
		if chain, last := plan.End(); several && target.Latest() && time.Since(last.Time) < growingFor {
			return fmt.Errorf("the backup may still be growing, and all %d members must start with the same data\n"+
				"  to restore %s, pass this for each: --chain %s --to-index %d", members, describe(last), chain, last.Index)
		}
		stop = removeOnSignal(snapshotfile.StagingOf(database))
		result, err = s.RestoreCluster(ctx, plan, s.all, o.users, database, nil)
		switch extra := s.extraBump(result); {
		case err != nil || !o.member.DefaultBump:
			return err
		case !several:
			return storeactor.SetRestoreFloor(database, replay.Floor(s.all, time.Now()))
		case extra > 0:
			return askForBump(database, o.member.Token, extra)
		}
		return nil
	})
	stop()
	s.bar.Clear()
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	s.warnOfGoingBack(r.Revision, result, "restore again with")
	snapshot.WarnOfOldIDs(e.Err, r)
	if several {
		s.warnOfDifferences(result, o.to.time)
	}
	return cli.Print(e, struct {
		replay.Result
		snapshotfile.Restored
	}{result, r}, func(w io.Writer) {
		printResult(w, result, r.DataDir)
		snapshot.PrintMember(w, r)
	})
}

// extraBump returns how much must be added to the default revision bump to get past every revision in the backup. For
// example, a cluster that was restored at revision 5 has handed out fencing tokens from 1000000005 on. A second restore
// of revision 5 then needs an extra billion.
func (s *session) extraBump(r replay.Result) uint64 {
	return replay.BumpFor(max(0, replay.LastRevision(s.all)-int64(r.RestorePoint.Revision))) - snapshot.DefaultBump
}

// askForBump returns the error that asks the operator to choose the revision bump. It is used when one of several
// members is restored, and the default bump may be too small.
//
// The bump cannot be chosen automatically. Suppose m1 and m2 have been restored, and already write to the backup. The
// restore of m3 then looks like a second restore of the same restore point, so m3 would get a larger bump and other IDs
// than m1 and m2.
func askForBump(database, token string, extra uint64) error {
	restored, err := snapshotfile.RestoredToken(token, database)
	if err != nil {
		return err
	}
	return fmt.Errorf("the backup has revisions that the default bump may not pass, as after an earlier restore\n"+
		"  for a new cluster, write one --snapshot-file for all members, or give each of them the same new\n"+
		"    --initial-cluster-token, and --bump-revision %d --mark-compacted\n"+
		"  if the other members already run from this restore, add these flags, and ignore the warning of the revision:\n"+
		"    --bump-revision %d --mark-compacted --initial-cluster-token %s",
		snapshot.DefaultBump+extra, snapshot.DefaultBump, shellword.Quote(restored))
}

// warnOfDifferences warns if restoring another member with the same flags could give that member different data.
func (s *session) warnOfDifferences(r replay.Result, timeText string) {
	if _, err := time.Parse(time.RFC3339, timeText); r.Open || timeText != "" && err != nil {
		s.Warn(fmt.Errorf("all members must start with the same data, and these flags may name another moment later or "+
			"elsewhere; restore the others with --chain %s --to-index %d", r.Chain, r.RestorePoint.Index))
	}
	if r.UsersAt != nil && time.Since(r.UsersAt.Time) < growingFor {
		s.Warn(errors.New("the backup may still be growing, so another member could get later users; if the old cluster " +
			"runs, write one --snapshot-file for all members"))
	}
}

// warnOfGoingBack warns if the restored cluster would start at a revision below one that clients may have seen.
func (s *session) warnOfGoingBack(start int64, r replay.Result, remedy string) {
	seen := replay.LastRevision(s.all)
	if start >= seen {
		return
	}
	bump := replay.BumpFor(seen - int64(r.RestorePoint.Revision))
	s.Warn(fmt.Errorf("the revision goes back from %d to %d, so clients that watch or cache, such as Kubernetes, would "+
		"keep stale data\n  %s a new --initial-cluster-token and --bump-revision %d --mark-compacted", seen, start, remedy,
		bump))
}

// prepareBump records in the database of a new snapshot file how far a later restore of that file must raise the
// revision. That restore cannot work this out, because it does not see the continuous backup.
//
// Normally prepareBump only stores a restore floor, the lowest revision to start at, which leaves the file's revision
// and history unchanged. But etcdutl ignores the floor. So if the default bump of a billion is not enough, prepareBump
// also bumps the revision in the file itself.
func (s *session) prepareBump(database string, r replay.Result) error {
	if s.extraBump(r) > 0 {
		behind := replay.LastRevision(s.all) - int64(r.RestorePoint.Revision)
		if err := storeactor.BumpDatabase(database, uint64(behind)); err != nil {
			return err
		}
	}
	return storeactor.SetRestoreFloor(database, replay.Floor(s.all, time.Now()))
}

func (o *restoreFlags) restoreFile(ctx context.Context, e *cli.Env, s *session, plan replay.Plan) error {
	var result replay.Result
	path := o.snapshotFile
	stop := func() {}
	info, err := snapshotfile.Create(ctx, path, func(database string) (err error) {
		stop = removeOnSignal(filepath.Dir(database))
		result, err = s.RestoreCluster(ctx, plan, s.all, o.users, database, nil)
		if err != nil || o.memberFlags.Changed("bump-revision") {
			return err
		}
		return s.prepareBump(database, result)
	}, s.bar.Phase("Saving"))
	stop()
	s.bar.Clear()
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	s.warnOfGoingBack(info.Revision+snapshot.DefaultBump, result, "restore this file with")
	return cli.Print(e, struct {
		replay.Result
		Path     string            `json:"path"`
		Snapshot snapshotfile.Info `json:"snapshot"`
		Revision int64             `json:"revision"`
	}{result, path, info, info.Revision}, func(w io.Writer) {
		printResult(w, result, path)
		if bump := info.Revision - int64(result.RestorePoint.Revision); bump > 0 {
			fmt.Fprintf(w, "The backup has seen higher revisions, so the file's is bumped by %d and its history "+
				"compacted; --bump-revision 0 keeps both\n", bump)
		}
	})
}

func printResult(w io.Writer, r replay.Result, into string) {
	fmt.Fprintf(w, "Restored %s (chain %s, raft index %d) into %s\n", describe(r.RestorePoint), r.Chain,
		r.RestorePoint.Index,
		cli.Text(into))
	if r.UsersAt != nil {
		fmt.Fprintf(w, "The users and roles are those of %s\n", describe(*r.UsersAt))
	}
}
