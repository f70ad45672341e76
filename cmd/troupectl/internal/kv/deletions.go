package kv

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// Deletions visits the deletions in a range from the first revision to the last, in order. If some may be missing, it
// returns the revision at which the history is compacted.
func Deletions(ctx context.Context, e *cli.Env, client *clientv3.Client, key, end []byte, first, last int64,
	visit func(key []byte, revision int64),
) (compacted int64, err error) {
	request := &pb.WatchCreateRequest{Key: key, RangeEnd: end, StartRevision: first,
		Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}
	w := &watcher{env: e, client: client, request: request, through: last, deliver: func(r *pb.WatchResponse) error {
		for _, event := range r.Events {
			if event.Kv.GetModRevision() <= last {
				visit(event.Kv.GetKey(), event.Kv.GetModRevision())
			}
		}
		return nil
	}}
	for request.StartRevision <= last {
		err := cmp.Or(w.run(ctx), ctx.Err())
		if cut, ok := errors.AsType[compactedError](err); ok {
			compacted = cut.oldest
			request.StartRevision = cut.oldest
		} else if err != nil {
			return 0, err
		}
	}
	return compacted, nil
}
