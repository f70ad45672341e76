package embedded_test

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/embedded"
)

// Two instances of a service register. One loses its lease and comes back, and the other shuts down.
func Example_discovery() {
	withCluster(func(ctx context.Context, _ *embedded.Cluster, client *clientv3.Client) error {
		ctx, stopAll := context.WithCancel(ctx)
		defer stopAll()
		second, stopSecond := context.WithCancel(ctx)
		defer stopSecond()
		go register(ctx, client, "/services/api/a", "10.0.0.1:80")
		go register(second, client, "/services/api/b", "10.0.0.2:80")
		if err := awaitInstances(ctx, client, 2); err != nil {
			return err
		}

		first, err := client.Get(ctx, "/services/api/a")
		if err != nil {
			return err
		}
		if _, err := client.Revoke(ctx, clientv3.LeaseID(first.Kvs[0].Lease)); err != nil { // as if it had expired
			return err
		}
		if err := awaitInstances(ctx, client, 2); err != nil {
			return err
		}

		stopSecond()
		return awaitInstances(ctx, client, 1)
	})
	// Output:
	// [10.0.0.1:80 10.0.0.2:80]
	// [10.0.0.1:80 10.0.0.2:80]
	// [10.0.0.1:80]
}

// leaseSeconds keeps the example short. A real service takes 30 or more, to outlast a member that goes silent.
const leaseSeconds = 6

// register keeps an address under a key until ctx ends.
func register(ctx context.Context, client *clientv3.Client, key, address string) {
	for ; ctx.Err() == nil; time.Sleep(retryPause) {
		if err := holdKey(ctx, client, key, address); err != nil && ctx.Err() == nil {
			log.Print("registering again: ", err)
		}
	}
}

func holdKey(ctx context.Context, client *clientv3.Client, key, address string) error {
	lease, err := client.Grant(ctx, leaseSeconds)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_, _ = client.Revoke(ctx, lease.ID) // if this fails, the lease expires
	}()
	if _, err := client.Put(ctx, key, address, clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return err
	}
	for range renewals { // until the lease is lost, or ctx ends
	}
	return nil
}

// discover returns the addresses of a service.
func discover(ctx context.Context, client *clientv3.Client, service string) ([]string, error) {
	response, err := client.Get(ctx, "/services/"+service+"/", clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, kv := range response.Kvs {
		addresses = append(addresses, string(kv.Value))
	}
	return addresses, nil
}

func awaitInstances(ctx context.Context, client *clientv3.Client, count int) error {
	for ; ; time.Sleep(retryPause) {
		addresses, err := discover(ctx, client, "api")
		if err != nil {
			return err
		}
		if len(addresses) == count {
			fmt.Println(addresses)
			return nil
		}
	}
}
