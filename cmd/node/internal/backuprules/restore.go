package backuprules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/raftactor"
)

// daemonFlags rewrites error messages that name flags of troupectl, so that they name the daemon's equivalent flags.
var daemonFlags = strings.NewReplacer("--chain", "--initial-restore-chain", "--to-revision", "--initial-restore",
	"--identity-file", "--initial-restore-identity-file", "--users", "--initial-restore-users")

// Restore creates this member's data directory for a new cluster, from the restore point that --initial-restore names.
// After an error or a crash before the final rename, the member still has no data, and Restore can be called again.
// Restore is member.AutoBootstrap.RestoreCluster.
//
// Restore writes the WAL into the data directory even if --wal-dir is set, so that a single rename completes the
// restore. The following start reads the member and cluster IDs from that WAL, creates an identical WAL in --wal-dir,
// and deletes the WAL in the data directory. Until then, --wal-dir has no WAL although the member has data. So code
// that tests whether the member has data must look for the database too.
func (b *Backup) Restore(ctx context.Context, cluster autobootstrap.Plan, source autobootstrap.Backup,
	confirm func() error) error {
	c, log := b.Config, b.Log
	err := errors.Join(datafiles.DropNotes(c, b.Disk), b.Disk.RemoveAll(memoPath(config.DataDir(c))),
		b.Disk.RemoveAll(vigilPath(c)))
	if err != nil {
		return err
	}
	a, chains, err := b.read(ctx, c.InitialRestore)
	if err != nil {
		return err
	}
	if file := c.InitialRestore.IdentityFile; file != "" {
		if a.Identities, err = continuous.ReadIdentities(file); err != nil {
			return fmt.Errorf("--initial-restore-identity-file: %w", err)
		}
	}
	r := replay.Replayer{Backup: a, Phase: b.phase, Warn: func(err error) {
		log.Warn().Str("warning", daemonFlags.Replace(err.Error())).Msg("the restore continues despite a problem")
	}}
	plan, err := choose(ctx, r, chains, c.InitialRestore)
	if err != nil {
		return adviceError{err}
	}
	log.Info().Stringer("backup", a.Store).Str("initial-restore",
		c.InitialRestore.RestorePoint).Msg("restoring the backup")
	o := snapshotfile.RestoreOptions{Members: cluster.Members, BumpRevision: plan.Bump(chains),
		Self: raftactor.LogMeta{Member: cluster.Member, Cluster: cluster.Cluster}}
	kept := memoOf(source)
	finish := func(dataDir string) error {
		if err := b.writeMemo(dataDir, kept); err != nil {
			return err
		}
		return confirm()
	}
	if b.Install != nil {
		return b.Install(plan, o, finish)
	}
	var result replay.Result
	var restored snapshotfile.Restored
	err = install(c, func(dir string) (err error) {
		o.DataDir = dir
		restored, err = snapshotfile.RestoreFrom(ctx, o, func(database string, _ int) (err error) {
			result, err = r.RestoreCluster(ctx, plan, chains, c.InitialRestore.Users, database, func(s *replay.Store) error {
				kept.Successor = sharesMember(s.State().Membership.Members, cluster.Members)
				return nil
			})
			return err
		})
		if err != nil {
			return err
		}
		return finish(dir)
	})
	if err != nil {
		return adviceError{err}
	}
	log.Info().Str("chain", result.Chain).Int64("restored-revision", int64(result.RestorePoint.Revision)).
		Time("restored-time", result.RestorePoint.Time).Int64("revision", restored.Revision).
		Bool("later-users", result.UsersAt != nil).Str("cluster-id", restored.ClusterID).
		Msg("restored the backup as a new cluster")
	log.Warn().Stringer("age", time.Since(result.RestorePoint.Time).Round(time.Second)).Stringer("moment",
		result.RestorePoint).
		Msg("the cluster has gone back to a backup of this age; later writes exist only on the old volumes, so keep those")
	return nil
}

func choose(ctx context.Context, r replay.Replayer, chains []*continuous.Chain, flags config.InitialRestoreConfig) (
	replay.Plan, error) {
	flags.RestorePoint = cmp.Or(flags.RestorePoint, autobootstrap.Latest)
	target, err := config.RestoreTarget(flags)
	if err != nil {
		return replay.Plan{}, err
	}
	if chains, err = r.Backup.Select(chains, flags.Chain); err != nil {
		return replay.Plan{}, err
	}
	plan, err := r.Choose(ctx, chains, target)
	if err != nil {
		return plan, err
	}
	// Refuse a restore point from before the last restore, unless the operator has confirmed it with
	// --initial-restore-chain. The operator may have left that restore point in the flags by mistake, and restoring it
	// again would undo all writes of the cluster that was restored from it.
	name, _ := plan.End()
	all := continuous.Timelines(chains)
	newest, err := replay.Newest(all)
	if err == nil && !slices.ContainsFunc(newest, func(c *continuous.Chain) bool { return c.Name == name }) {
		return plan, fmt.Errorf("%v is from before the last restore: pass --initial-restore=latest, or confirm it with "+
			"--chain %s; the backup has:%s", target, name, replay.Describe(all))
	}
	return plan, nil
}

// adviceError wraps the error of a failed restore. In its message, the daemon's flags replace troupectl's flags.
type adviceError struct{ error }

func (e adviceError) Error() string {
	return "nothing was restored: " + daemonFlags.Replace(e.error.Error())
}

func (e adviceError) Unwrap() error { return e.error }
