package lockcmd

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/leasecmd"
)

// store reads and writes the keys of one lock or election. It retries requests, so that it survives the failure of a
// member.
type store struct {
	env    *cli.Env
	client *clientv3.Client
	name   string
}

func (s store) prefix() string { return s.name + "/" }

// do sends a request, and repeats it after each transient error until ctx ends. The request must be safe to repeat.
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

// awaitChange waits for a change of key after the revision after, and returns the revision of the first such change. It
// returns 0 if the watch fails.
//
// In both cases the caller reads the key again. That read gets the caller past a compaction or the loss of a raft
// leader, and returns the error if the failure is permanent.
func (s store) awaitChange(ctx context.Context, key string, after int64, opts ...clientv3.OpOption) int64 {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	for r := range s.client.Watch(ctx, key, append(opts, clientv3.WithRev(after+1))...) {
		if len(r.Events) > 0 {
			return r.Events[0].Kv.ModRevision
		}
	}
	_ = actors.Pause(ctx, leasecmd.RetryDelay) // if ctx has ended, the caller's next read reports that
	return 0
}
