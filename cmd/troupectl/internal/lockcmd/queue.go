// Package lockcmd implements lock and elect, with etcdctl's arguments, output and exit statuses.
//
// Each contender writes the key NAME/LEASE, and the oldest key wins, as with clientv3's concurrency package and the
// Lock and Election services. That package is not used, because it counts a lease's life from a renewal's answer, does
// not notice a deleted key, and can elect a contender whose lease has ended.
package lockcmd

import (
	"cmp"
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/kv"
)

// claim is a request for a lock or for leadership.
type claim struct {
	name, value string
	seconds     int64
}

// whileFirst waits for the claim's turn, calls use with a read of its key, and then gives the turn up.
func (c claim) whileFirst(ctx context.Context, e *cli.Env, use func(*session, *clientv3.GetResponse) error) error {
	client, err := e.Admin(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	s, err := openSession(ctx, store{e, client, c.name}, c.seconds)
	if err != nil {
		return err
	}
	own, err := s.awaitTurn(ctx, c.value)
	err = cmp.Or(s.lost(), err)
	if err == nil {
		err = use(s, own)
	}
	return cmp.Or(err, s.close())
}

// hold prints the key once it is first, and keeps it until a signal.
func (c claim) hold(ctx context.Context, e *cli.Env) error {
	return c.whileFirst(ctx, e, func(s *session, own *clientv3.GetResponse) error {
		if err := kv.ShowRange(e, own); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-s.alive.Done():
		}
		return s.lost()
	})
}

func (s *session) key() string { return fmt.Sprintf("%s%x", s.prefix(), s.lease) }

func (s *session) awaitTurn(ctx context.Context, value string) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(s.alive, cancel)
	// A repeated put keeps the key's create revision, and so its place.
	r, err := s.do(ctx, clientv3.OpPut(s.key(), value, clientv3.WithLease(s.lease), clientv3.WithPrevKV()))
	if err != nil {
		return nil, err
	}
	created := cmp.Or(r.Put().PrevKv.GetCreateRevision(), r.Put().Header.Revision)
	go func() { s.lose(s.watchOwn(created)) }()
	for {
		ahead, err := s.get(ctx, s.prefix(), append(clientv3.WithLastCreate(), clientv3.WithMaxCreateRev(created-1))...)
		if err != nil {
			return nil, err
		}
		if len(ahead.Kvs) == 0 {
			return s.readOwn(ctx, created)
		}
		if ahead.Kvs[0].Lease == 0 {
			fmt.Fprintf(s.env.Err, "Warning: waiting for the key %q, which never expires; choose a NAME with no data under it\n",
				ahead.Kvs[0].Key)
		}
		s.awaitChange(ctx, string(ahead.Kvs[0].Key), ahead.Header.Revision)
	}
}

// readOwn ends the session if its key has lost its place.
func (s *session) readOwn(ctx context.Context, created int64) (*clientv3.GetResponse, error) {
	own, err := s.get(ctx, s.key())
	if err == nil && (len(own.Kvs) == 0 || own.Kvs[0].CreateRevision != created) {
		s.lose(errEnded)
		return nil, errEnded
	}
	return own, err
}

// watchOwn returns when the key is gone. Renewals would show a revocation only later, and a deletion never.
func (s *session) watchOwn(created int64) error {
	for seen := created; ; {
		s.awaitChange(s.alive, s.key(), seen)
		own, err := s.readOwn(s.alive, created)
		if err != nil {
			return err
		}
		seen = own.Header.Revision
	}
}
