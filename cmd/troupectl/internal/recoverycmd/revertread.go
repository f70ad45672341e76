package recoverycmd

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/pager"
	"troupe/proto"
)

// origin describes where the keys of the revert's target were read from.
type origin struct {
	revision int64
	// chain is the name of the backup's chain, or empty if the keys came from the cluster's history.
	chain string
	// foreign is true if the chain was written by a cluster with another ID.
	foreign bool
	// digest is the checksum of the keys that were read from the chain.
	digest keysDigest
}

// readPast calls visit for the selected keys as they were at the target t. It reads them from the cluster's history if
// t is a revision that is not compacted. For a compacted revision or a time, it reads the continuous backup. If a
// compaction removes the revision in the middle of the read, readPast starts again from the backup, so the first keys
// are visited twice.
func (r *reverter) readPast(ctx context.Context, cluster proto.ClusterID, t replay.Target, visit func(*mvccpb.KeyValue),
) (origin, error) {
	if t.Revision == 0 {
		return r.readBackup(ctx, cluster, t, visit)
	}
	err := r.readHistory(ctx, int64(t.Revision), visit)
	switch {
	case !errors.Is(err, rpctypes.ErrCompacted):
		return origin{revision: int64(t.Revision)}, err
	case r.backup.location() == "":
		return origin{}, fmt.Errorf("%v is compacted; name a continuous backup with --url or TROUPECTL_BACKUP_URL", t)
	}
	return r.readBackup(ctx, cluster, t, visit)
}

func (r *reverter) readHistory(ctx context.Context, revision int64, visit func(*mvccpb.KeyValue)) error {
	key, end := r.keys.bounds(r.keys.names[0])
	progress := newKeyProgress(r.env.Err, fmt.Sprint("Reading revision ", revision))
	defer progress.bar.Clear()
	pages := pager.New(pager.From(r.env, r.client), pager.Range{Key: key, End: end, Revision: revision})
	for !pages.Done() {
		page, err := pages.Next(ctx)
		if err != nil {
			return fmt.Errorf("reading revision %d: %w", revision, err)
		}
		for _, kv := range page.Kvs {
			if r.keys.inNamespace(kv.Key) {
				visit(kv)
			}
		}
		progress.total = int(pages.Total())
		progress.add(len(page.Kvs))
	}
	return nil
}

func (r *reverter) get(ctx context.Context, key []byte, o ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := r.env.Timeout(ctx)
	defer cancel()
	return r.client.Get(ctx, string(key), o...)
}

// readBackup calls visit for the selected keys as the backup has them at the target t. It rejects a chain (a series of
// base backups and log segments) of another cluster unless --chain names that chain. Otherwise a stale
// TROUPECTL_BACKUP_URL could make the revert replace all keys with those of the other cluster.
func (r *reverter) readBackup(ctx context.Context, cluster proto.ClusterID, t replay.Target,
	visit func(*mvccpb.KeyValue),
) (origin, error) {
	s, err := r.backup.openFor(ctx, r.env, t)
	if err != nil {
		return origin{}, err
	}
	defer s.bar.Clear()
	plan, err := s.Choose(ctx, s.chains, t)
	if err != nil {
		return origin{}, withChainWarning(err, s.chains, cluster)
	}
	chain, _ := plan.End()
	writer := continuous.ClusterOf(chain)
	from := origin{foreign: writer != cluster.String()}
	if from.foreign {
		problem := fmt.Sprintf("the backup has %v of cluster %s, but this is cluster %v", t, writer, cluster)
		if err := r.allowForeign(problem, chain); err != nil {
			return origin{}, err
		}
	}
	key, end := r.keys.bounds(r.keys.names[0])
	read := func(store *replay.Store) error {
		return store.Keys(ctx, key, end, func(kv *mvccpb.KeyValue) error {
			if r.keys.inNamespace(kv.Key) {
				from.digest.add(kv)
				visit(kv)
			}
			return nil
		})
	}
	var result replay.Result
	err = r.temp.use(ctx, func(database string) (err error) {
		result, err = s.Restore(ctx, plan, database, read)
		return err
	})
	from.revision = int64(result.RestorePoint.Revision)
	from.chain = result.Chain
	return from, err
}
