// Package lockcmd implements the commands lock and elect, with etcdctl's arguments, output and exit statuses.
//
// Each contender writes the key NAME/LEASE, and the key with the lowest create revision wins. That is the same protocol
// as in clientv3's concurrency package and in the Lock and Election services.
//
// This package does not use the concurrency package, for three reasons. That package counts a lease's lifetime from the
// response to a renewal, it does not notice when its key is deleted, and it can elect a contender whose lease has
// ended.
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

// whileFirst waits until the claim is first in the queue, which means that it holds the lock or leads the election. It
// then calls use with a read of the claim's key, and afterwards releases the claim.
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

// hold waits until the claim is first in the queue, and prints the claim's key. It then holds the claim until troupectl
// is interrupted or the claim is lost.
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
	// The put is safe to retry, because a second put keeps the key's create revision, and so its place in the queue.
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

// readOwn reads the key with which this session contends for a lock or an election. If the key is missing, or its
// create revision differs from created, the key has lost its place in the queue. readOwn then ends the session with
// errEnded.
func (s *session) readOwn(ctx context.Context, created int64) (*clientv3.GetResponse, error) {
	own, err := s.get(ctx, s.key())
	if err == nil && (len(own.Kvs) == 0 || own.Kvs[0].CreateRevision != created) {
		s.lose(errEnded)
		return nil, errEnded
	}
	return own, err
}

// watchOwn watches the session's key, and returns an error when the key is gone. The lease's renewals are no
// substitute. They would reveal a revoked lease only later, and a deleted key never.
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
