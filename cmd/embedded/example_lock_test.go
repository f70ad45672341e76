package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"troupe/cmd/embedded"
)

// Three workers each add a letter to one key. Without the lock, two could read the same value.
func Example_lock() {
	withCluster(func(ctx context.Context, _ *embedded.Cluster, client *clientv3.Client) error {
		var workers sync.WaitGroup
		errs := make([]error, 3)
		for i := range errs {
			workers.Go(func() { errs[i] = appendToReport(ctx, client, "x") })
		}
		workers.Wait()
		read, err := client.Get(ctx, "/report")
		if err == nil {
			fmt.Printf("%s\n", read.Kvs[0].Value)
		}
		return errors.Join(append(errs, err)...)
	})
	// Output:
	// xxx
}

func appendToReport(ctx context.Context, client *clientv3.Client, text string) error {
	session, err := newSession(ctx, client)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // revokes the lease, which releases the lock or leaves its queue
	mutex := concurrency.NewMutex(session, "/locks/report")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	read, err := client.Get(ctx, "/report")
	if err != nil {
		return err
	}
	if len(read.Kvs) > 0 {
		text = string(read.Kvs[0].Value) + text
	}
	written, err := client.Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut("/report", text)).Commit()
	if err == nil && !written.Succeeded {
		return errors.New("the lock was lost")
	}
	return err
}

func newSession(ctx context.Context, client *clientv3.Client) (*concurrency.Session, error) {
	const seconds = 30
	lease, err := client.Grant(ctx, seconds)
	if err != nil {
		return nil, err
	}
	// The session does not get ctx, because it could not revoke its lease once that has ended.
	return concurrency.NewSession(client, concurrency.WithLease(lease.ID), concurrency.WithTTL(seconds))
}
