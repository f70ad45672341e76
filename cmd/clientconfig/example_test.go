package clientconfig_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/clientconfig"
)

// This watch leaves a member that loses its quorum and continues on another without missing an event. The
// configuration also turns on keepalive pings, without which a client never leaves a member that has gone silent.
func ExampleHealthChecked() {
	client, err := clientv3.New(clientconfig.HealthChecked("127.0.0.1:2379", "127.0.0.1:22379", "127.0.0.1:32379"))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	// Without WithRequireLeader a watch stays on a partitioned member and sees no events.
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(context.Background()), time.Hour)
	defer cancel()
	current, err := client.Get(ctx, "config")
	if err != nil {
		log.Print(err)
		return
	}
	for next := current.Header.Revision + 1; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		for response := range client.Watch(ctx, "config", clientv3.WithRev(next)) {
			// clientv3 resumes a watch after a restart by itself, but closes it on ErrNoLeader.
			if err := response.Err(); err != nil && !errors.Is(err, rpctypes.ErrNoLeader) {
				log.Print(err)
				return
			}
			for _, event := range response.Events {
				fmt.Printf("%s %s\n", event.Type, event.Kv.Value)
				next = event.Kv.ModRevision + 1
			}
		}
	}
}
