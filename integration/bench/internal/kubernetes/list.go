package kubernetes

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// listPageKeys is the default of Kubernetes' pager.
const listPageKeys = 500

// listWatched lets each API server read all objects that it will watch, as it does to fill its cache. A member that
// keeps only what has been read would otherwise seem to need less memory than it does.
func (k *kubeRun) listWatched(ctx context.Context, members runner.Cluster) error {
	var servers errgroup.Group
	for server := range k.size.apiServers {
		servers.Go(func() error { return k.listWatchedAt(ctx, members[server%len(members)]) })
	}
	return servers.Wait()
}

func (k *kubeRun) listWatchedAt(ctx context.Context, member *harness.Server) error {
	conns, err := rpc.Dial(member, 1)
	if err != nil {
		return err
	}
	defer conns.Close()
	for _, r := range k.resources {
		if !r.watched {
			continue
		}
		if err := r.list(ctx, pb.NewKVClient(conns.At(0))); err != nil {
			return fmt.Errorf("list %s: %w", r.prefix, err)
		}
	}
	return nil
}

// list reads all objects in pages, at one revision.
func (r *resource) list(ctx context.Context, kv pb.KVClient) error {
	request := &pb.RangeRequest{Key: []byte(r.prefix), RangeEnd: []byte(r.rangeEnd()), Limit: listPageKeys}
	listed := 0
	for more := true; more; {
		page, err := kv.Range(ctx, request, grpc.MaxCallRecvMsgSize(1<<30))
		if err != nil {
			return err
		}
		if request.Revision == 0 {
			request.Revision = page.Header.Revision
		}
		listed += len(page.Kvs)
		more = page.More
		if more {
			request.Key = append(page.Kvs[len(page.Kvs)-1].Key, 0)
		}
	}
	if listed != len(r.revisions) {
		return fmt.Errorf("%d of %d objects", listed, len(r.revisions))
	}
	return nil
}
