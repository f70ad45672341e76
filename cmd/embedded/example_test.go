package embedded_test

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/embedded"
)

func Example() {
	if err := greet(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output: hello
}

func greet(ctx context.Context) error {
	cluster, err := embedded.Start(ctx, embedded.Options{Members: 3})
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()

	client, err := clientv3.New(clientv3.Config{
		Endpoints: cluster.Endpoints(),
		// Without pings, the client never leaves a member that has gone silent.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
	})
	if err != nil {
		return err
	}
	defer client.Close()

	if _, err := client.Put(ctx, "greeting", "hello"); err != nil {
		return err
	}
	got, err := client.Get(ctx, "greeting")
	if err != nil {
		return err
	}
	fmt.Println(string(got.Kvs[0].Value))
	return nil
}
