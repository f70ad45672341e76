package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/times"
)

// This file resolves --to-time without a backup. It relies on the times of revisions that the members keep in memory
// (see package times). These give only two bounds for a time: for example, the cluster had reached revision 40, and had
// not passed revision 45.
//
// If none of the revisions 41 to 45 changed the selected keys, the revert goes to revision 40. Otherwise it is unknown
// whether that change came before or after the time, and the user must choose a revision.

// meansBackup reports whether the user has set any flag or variable of the backup, even to an empty value. If a
// script's URL variable is empty by mistake, the revert must fail, and not fall back to the members' less exact times.
func (r *reverter) meansBackup() bool {
	isSet := func(variable string) bool {
		_, set := os.LookupEnv(variable)
		return set
	}
	flags := []string{"url", "credentials-file", "identity-file", "chain", "temp-dir"}
	return slices.ContainsFunc(flags, r.cmd.Flags().Changed) || slices.ContainsFunc(backupVariables, isSet)
}

// placeTime uses the members' times of revisions to find a revision at which the selected keys were as at the time at.
// It returns an error if those times are not exact enough, or the revision is compacted.
func (r *reverter) placeTime(ctx context.Context, at time.Time) (revision int64, _ error) {
	if at.After(time.Now()) {
		return 0, errors.New("--to-time is in the future")
	}
	key, end := r.keys.bounds(r.keys.names[0])
	now, err := r.get(ctx, key, clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	limited, cancel := r.env.Timeout(ctx)
	defer cancel()
	table := times.Read(limited, r.env)
	p := table.At(at, now.Header.Revision)
	if p.Lowest == 0 {
		return 0, r.unplaced(table.Reach() + "\n  " + table.Advice)
	}
	changed := false
	compacted, err := kv.Events(ctx, r.env, r.client, key, end, p.Lowest+1, p.Highest, func(event *clientv3.Event) {
		changed = changed || r.keys.inNamespace(event.Kv.GetKey())
	})
	if err == nil {
		_, err = r.get(ctx, key, clientv3.WithCountOnly(), clientv3.WithRev(p.Lowest))
	}
	switch {
	case compacted != 0 || errors.Is(err, rpctypes.ErrCompacted):
		return 0, r.unplaced(fmt.Sprintf("%v, but revision %d is compacted, so only a backup has it", p, p.Lowest))
	case err != nil:
		return 0, err
	case changed:
		command := func(revision int64) string { return r.command(origin{revision: revision}, r.keep, r.leaseOptions) }
		return 0, r.unplaced(fmt.Sprintf("%v, and the keys changed in between\n  to undo those changes too: %s\n"+
			"  to keep them: %s", p, command(p.Lowest), command(p.Highest)))
	}
	return p.Lowest, nil
}

func (r *reverter) unplaced(reason string) error {
	err := fmt.Errorf("%s\n  choose a revision with `%s`, and pass --to-revision", reason,
		r.historyCommand(r.keys.names[0]))
	if r.backup.location() != "" {
		return err
	}
	return fmt.Errorf("%w; or name a continuous backup with --url or TROUPECTL_BACKUP_URL", err)
}

// withWayAround extends failure, the error from looking up --to-time in the backup, for example because the bucket is
// down. If the members' own times of revisions resolve the time, it suggests the same revert with --to-revision. That
// command reads the cluster's history and needs no backup. No suggestion is made with --by or --chain, which always
// need the backup.
func (r *reverter) withWayAround(ctx context.Context, t replay.Target, failure error) error {
	if t.Revision != 0 || r.by != "" || r.backup.chain != "" || ctx.Err() != nil {
		return failure
	}
	revision, err := r.placeTime(ctx, t.Time)
	if err != nil {
		return fmt.Errorf("%w\n  without the backup, by the members' notes: %w", failure, err)
	}
	return fmt.Errorf("%w\n  by the members' notes, this is the same revert, and needs no backup: %s", failure,
		r.command(origin{revision: revision}, r.keep, r.leaseOptions))
}
