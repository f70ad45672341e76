package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/cmd/embedded"
)

// retryPause keeps a client that fails at once from flooding the cluster.
const retryPause = 100 * time.Millisecond

// withCluster runs a program of docs/developers.md against three members, and prints its error.
func withCluster(program func(context.Context, *embedded.Cluster, *clientv3.Client) error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cluster, err := embedded.Start(ctx, embedded.Options{Members: 3})
	if err != nil {
		fmt.Println(err)
		return
	}
	client, err := connect(cluster.Endpoints())
	if err == nil {
		err = program(ctx, cluster, client)
		client.Close()
	}
	if err := errors.Join(err, cluster.Close()); err != nil {
		fmt.Println(err)
	}
}

func connect(endpoints []string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
		Logger:               zap.NewNop(),
	})
}
