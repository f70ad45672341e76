package lockcmd

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/leasecmd"
)

// store reads and writes the keys of one lock or election, across failures of members.
type store struct {
	env    *cli.Env
	client *clientv3.Client
	name   string
}

func (s store) prefix() string { return s.name + "/" }

// do repeats a request until it is answered or ctx ends. The request must be safe to repeat.
func (s store) do(ctx context.Context, op clientv3.Op) (clientv3.OpResponse, error) {
	for {
		limited, cancel := s.env.Timeout(ctx)
		r, err := s.client.Do(limited, op)
		cancel()
		if !leasecmd.Transient(err) || actors.Pause(ctx, leasecmd.RetryDelay) != nil {
			return r, err
		}
	}
}

func (s store) get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	r, err := s.do(ctx, clientv3.OpGet(key, opts...))
	return r.Get(), err
}

// awaitChange returns the revision of the first change after the given one, or 0 if the watch fails. Callers read again
// in both cases, which gets them past a compaction or a lost leader, and reports a lasting error.
func (s store) awaitChange(ctx context.Context, key string, after int64, opts ...clientv3.OpOption) int64 {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	for r := range s.client.Watch(ctx, key, append(opts, clientv3.WithRev(after+1))...) {
		if len(r.Events) > 0 {
			return r.Events[0].Kv.ModRevision
		}
	}
	_ = actors.Pause(ctx, leasecmd.RetryDelay) // the next read reports the end of ctx
	return 0
}
