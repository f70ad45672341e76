package kv

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/cli"
)

// Deletions visits the deletions in a range from the first revision to the last, in order. If some may be missing, it
// returns the revision at which the history is compacted.
func Deletions(ctx context.Context, e *cli.Env, client *clientv3.Client, key, end []byte, first, last int64,
	visit func(key []byte, revision int64),
) (compacted int64, err error) {
	request := &pb.WatchCreateRequest{Key: key, RangeEnd: end, StartRevision: first,
		Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}
	return replay(ctx, e, client, request, last, func(event *clientv3.Event) {
		visit(event.Kv.GetKey(), event.Kv.GetModRevision())
	})
}

// Summarize groups the changes in a range from the first revision to the last by key. It asks for no previous values,
// each of which would cost etcd a read.
func Summarize(ctx context.Context, e *cli.Env, client *clientv3.Client, key, end string, first, last int64,
) (*changes.Summary, error) {
	var summary changes.Summary
	request := &pb.WatchCreateRequest{Key: []byte(key), RangeEnd: []byte(end), StartRevision: first}
	compacted, err := replay(ctx, e, client, request, last, summary.Add)
	summary.Compacted = compacted
	return &summary, err
}

// replay visits a watch's stored events up to the last revision. It skips what is compacted, and says up to where.
func replay(ctx context.Context, e *cli.Env, client *clientv3.Client, request *pb.WatchCreateRequest, last int64,
	visit func(*clientv3.Event),
) (compacted int64, err error) {
	w := &watcher{env: e, client: client, request: request, through: last, deliver: func(r *pb.WatchResponse) error {
		for _, event := range r.Events {
			if event.Kv.GetModRevision() <= last {
				visit(event)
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
