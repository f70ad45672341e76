package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"troupe/cmd/embedded"
)

// A test stops the cluster's leader while the code under test writes, and then checks that each write is there once.
func Example_leaderChange() {
	withCluster(func(ctx context.Context, cluster *embedded.Cluster, client *clientv3.Client) error {
		leader, err := findLeader(ctx, cluster, client)
		if err != nil {
			return err
		}
		stopped := make(chan error, 1)
		go func() { stopped <- leader.Stop() }()
		placed := 0
		for afterStop := 0; afterStop < 10; placed++ {
			if err := placeOrder(ctx, client, fmt.Sprint("/orders/", placed)); err != nil {
				return err
			}
			if len(stopped) > 0 {
				afterStop++
			}
		}
		if err := errors.Join(<-stopped, leader.Start(ctx)); err != nil {
			return err
		}

		orders, err := client.Get(ctx, "/orders/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		var repeated int64
		for _, kv := range orders.Kvs {
			repeated += kv.Version - 1
		}
		fmt.Println("lost:", placed-len(orders.Kvs), "repeated:", repeated)
		return nil
	})
	// Output: lost: 0 repeated: 0
}

// placeOrder is the code under test. A write that fails may have been applied, so its repeat must do no harm.
func placeOrder(ctx context.Context, client *clientv3.Client, key string) error {
	isNew := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
	for ; ; time.Sleep(retryPause) {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		_, err := client.Txn(attempt).If(isNew).Then(clientv3.OpPut(key, "placed")).Commit()
		cancel()
		if err == nil || ctx.Err() != nil || isRefusal(err) {
			return err
		}
	}
}

// isRefusal reports an error that no repeat cures.
func isRefusal(err error) bool {
	response, ok := errors.AsType[rpctypes.EtcdError](err)
	return ok && (response.Code() == codes.PermissionDenied || response.Code() == codes.InvalidArgument)
}

// findLeader needs all members to run.
func findLeader(ctx context.Context, cluster *embedded.Cluster, client *clientv3.Client) (*embedded.Member, error) {
	for ; ; time.Sleep(retryPause) {
		for _, member := range cluster.Members {
			status, err := client.Status(ctx, member.Endpoints()[0])
			if err != nil {
				return nil, err
			}
			if status.Leader == status.Header.MemberId {
				return member, nil
			}
		}
	}
}
