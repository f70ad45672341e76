package firstrestore

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/internal/config"
)

// daemonFlags rewrites advice that names the flags of troupectl.
var daemonFlags = strings.NewReplacer("--chain", "--initial-restore-chain", "--to-revision", "--initial-restore",
	"--identity-file", "--initial-restore-identity-file")

// Restore creates the data directory of a new cluster that has only this member, from the moment that --initial-restore
// names. After an error or a crash the member is still empty, and Restore can be called again.
//
// The WAL is written into the data directory even with --wal-dir, so that one rename completes the restore. The start
// that follows creates the WAL in --wal-dir. Until then, only the database shows that the member has data.
func Restore(ctx context.Context, c *config.Config, log zerolog.Logger) error {
	a, chains, err := readArchive(ctx, c)
	if err != nil {
		return err
	}
	if file := c.InitialRestore.IdentityFile; file != "" {
		if a.Identities, err = archive.ReadIdentities(file); err != nil {
			return fmt.Errorf("--initial-restore-identity-file: %w", err)
		}
	}
	r := replay.Replayer{Archive: a, Warn: func(err error) {
		log.Warn().Str("warning", daemonFlags.Replace(err.Error())).Msg("the restore continues despite a problem")
	}}
	plan, err := choose(ctx, r, chains, c.InitialRestore)
	if err != nil {
		return adviceError{err}
	}
	log.Info().Stringer("backup", a.Store).Str("initial-restore", c.InitialRestore.Moment).Msg("restoring the backup")
	o := alone(c, rand.Text())
	o.BumpRevision = plan.Bump(chains)
	var result replay.Result
	var restored snapshotfile.Restored
	err = install(c, func(dir string) (err error) {
		o.DataDir = dir
		restored, err = snapshotfile.RestoreFrom(ctx, o, func(database string, _ int) (err error) {
			result, err = r.Restore(ctx, plan, database, nil)
			return err
		})
		return err
	})
	if err != nil {
		return adviceError{err}
	}
	log.Info().Str("chain", result.Chain).Int64("restored-revision", int64(result.Moment.Revision)).
		Time("restored-time", result.Moment.Time).Int64("revision", restored.Revision).
		Str("cluster-id", restored.ClusterID).Msg("restored the backup as a new cluster of one member")
	return nil
}

// alone describes a cluster of only this member. Its IDs differ from those of a cluster with another suffix, or none.
func alone(c *config.Config, suffix string) snapshotfile.RestoreOptions {
	urls := config.URLStrings(c.AdvertisePeerURLs)
	return snapshotfile.RestoreOptions{
		Name: c.Name, PeerURLs: strings.Join(urls, ","), InitialCluster: c.Name + "=" + strings.Join(urls, ","+c.Name+"="),
		Token: c.InitialClusterToken + "-restored-" + suffix,
	}
}

func choose(ctx context.Context, r replay.Replayer, chains []*archive.Chain, flags config.InitialRestoreConfig) (
	replay.Plan, error) {
	target, err := config.RestoreTarget(flags)
	if err != nil {
		return replay.Plan{}, err
	}
	if chains, err = r.Archive.Select(chains, flags.Chain); err != nil {
		return replay.Plan{}, err
	}
	plan, err := r.Choose(ctx, chains, target)
	if err != nil {
		return plan, err
	}
	// A moment that was left in the flags after one restore would undo everything that the restored cluster has done.
	name, _ := plan.End()
	all := archive.Histories(chains)
	newest, err := replay.Newest(all)
	if err == nil && !slices.ContainsFunc(newest, func(c *archive.Chain) bool { return c.Name == name }) {
		return plan, fmt.Errorf("%v is from before the last restore: pass --initial-restore=latest, or confirm it with "+
			"--chain %s; the backup has:%s", target, name, replay.Describe(all))
	}
	return plan, nil
}

// adviceError names the daemon's flags.
type adviceError struct{ error }

func (e adviceError) Error() string {
	return "nothing was restored: " + daemonFlags.Replace(e.error.Error())
}

func (e adviceError) Unwrap() error { return e.error }
