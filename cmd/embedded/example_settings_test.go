package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/embedded"
)

// A program follows its settings. While it is disconnected, one of them is deleted, and that event is compacted away.
func Example_settings() {
	withCluster(func(ctx context.Context, cluster *embedded.Cluster, admin *clientv3.Client) error {
		member := cluster.Members[0]
		client, err := connect(member.Endpoints()) // with all endpoints, it would just move to another member
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		var current atomic.Pointer[map[string]string]
		current.Store(new(map[string]string))
		go follow(ctx, client, "/app/", func(settings map[string]string) { current.Store(&settings) })
		printWhenSet := func(key string) {
			for (*current.Load())[key] == "" && ctx.Err() == nil {
				time.Sleep(retryPause)
			}
			fmt.Println(*current.Load())
		}

		for _, key := range []string{"/app/cache", "/app/debug"} {
			if _, err := admin.Put(ctx, key, "on"); err != nil {
				return err
			}
			printWhenSet(key)
		}
		if err := errors.Join(member.Stop(), changeAndCompact(ctx, admin), member.Start(ctx)); err != nil {
			return err
		}
		printWhenSet("/app/workers")
		return nil
	})
	// Output:
	// map[/app/cache:on]
	// map[/app/cache:on /app/debug:on]
	// map[/app/cache:on /app/workers:8]
}

func changeAndCompact(ctx context.Context, admin *clientv3.Client) error {
	if _, err := admin.Delete(ctx, "/app/debug"); err != nil {
		return err
	}
	put, err := admin.Put(ctx, "/app/workers", "8")
	if err != nil {
		return err
	}
	_, err = admin.Compact(ctx, put.Header.Revision)
	return err
}

// follow calls apply with all keys under a prefix, at first and after changes, until ctx ends.
func follow(ctx context.Context, client *clientv3.Client, prefix string, apply func(map[string]string)) {
	for ; ctx.Err() == nil; time.Sleep(retryPause) {
		if err := readAndWatch(ctx, client, prefix, apply); err != nil && ctx.Err() == nil {
			log.Print("reading the settings again: ", err)
		}
	}
}

func readAndWatch(ctx context.Context, client *clientv3.Client, prefix string, apply func(map[string]string)) error {
	// Without WithRequireLeader, a watch stays on a member that is cut off, and sees nothing.
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	read, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	settings := map[string]string{}
	for _, kv := range read.Kvs {
		settings[string(kv.Key)] = string(kv.Value)
	}
	apply(maps.Clone(settings))
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(read.Header.Revision+1)) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			if event.Type == clientv3.EventTypeDelete {
				delete(settings, string(event.Kv.Key))
			} else {
				settings[string(event.Kv.Key)] = string(event.Kv.Value)
			}
		}
		apply(maps.Clone(settings))
	}
	return nil
}
