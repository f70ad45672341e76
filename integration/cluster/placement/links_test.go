//go:build slow

package placement

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestCutLink_LeaderMovesToTheMemberThatReachesBoth(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd's leader stays")
	t.Parallel()
	for name, cut := range map[string]struct{ toFollower, toLeader bool }{
		"both ways": {true, true}, "to the follower": {true, false}, "to the leader": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := clustertest.Start(t, clustertest.Options{Partitions: true})
			leader := c.Leader(t)
			follower, third := c.Others(leader)[0], c.Others(leader)[1]
			client := connect(t, c.Members...)
			if cut.toFollower {
				c.Cut(leader, follower)
			}
			if cut.toLeader {
				c.Cut(follower, leader)
			}
			awaitLeader(t, third, c.Members...)
			for i := range 9 {
				_, err := client.Put(harness.Context(t, clustertest.Timeout), fmt.Sprint(i), "value")
				must(t, err)
			}
			_, err := connect(t, follower).Put(harness.Context(t, clustertest.Timeout), "key", "value")
			must(t, err)
			if n := transfers(t, "reach", c.Members...); n > 1 {
				t.Errorf("%v transfers", n)
			}
		})
	}
}

func TestCutOffMember_SendsOnlyClientsThatRetryElsewhere(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd lets these writes time out")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	m := c.Others(c.Leader(t))[0]
	all, single := connect(t, c.Members...), connect(t, m)
	ctx := harness.Context(t, clustertest.Timeout)
	c.Isolate(m)
	awaitNotServing(t, m)
	refused := func() float64 {
		return m.Metric(t, "grpc_server_handled_total", `grpc_method="Put"`, `grpc_code="Unavailable"`)
	}
	writes := 0
	for ; writes < 3 || refused() == 0; writes++ {
		_, err := all.Put(ctx, "key", "value")
		must(t, err)
	}

	// These three know no other member. The two that would not retry wait for the partition's end or their timeout.
	before, retrying, plain := refused(), make(chan error, 1), make(chan error, 2)
	go func() {
		_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("plain")})
		plain <- err
	}()
	go func() { plain <- putJSON(ctx, m) }()
	go func() {
		_, err := single.Put(ctx, "key", "value")
		retrying <- err
	}()
	clustertest.Retry(t, "clientv3 is refused", func(context.Context) error {
		if refused() < before+3 {
			return errors.New("not three times yet")
		}
		return nil
	})
	c.Heal()
	must(t, <-retrying)
	for range 2 {
		if err := <-plain; err != nil && strings.Contains(err.Error(), "no connection available") {
			t.Errorf("a client that does not retry was sent elsewhere: %v", err)
		}
	}
	got, err := all.Get(ctx, "key")
	must(t, err)
	if version := got.Kvs[0].Version; version != int64(writes+1) {
		t.Errorf("%d writes made version %d", writes+1, version)
	}
}

// The member cannot check a token that was issued after the cut.
func TestCutOffMember_SendsAWriteWithANewTokenElsewhere(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd lets these writes time out")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	c.EnableAuth(t)
	m := c.Others(c.Leader(t))[0]
	c.Isolate(m)
	awaitNotServing(t, m)
	var login *pb.AuthenticateResponse
	clustertest.Retry(t, "a login", func(ctx context.Context) (err error) {
		login, err = c.Others(m)[0].API.Authenticate(clustertest.WithToken(ctx, ""),
			&pb.AuthenticateRequest{Name: "root", Password: clustertest.RootPassword})
		return err
	})
	client, ctx := connect(t, c.Members...), clustertest.WithToken(harness.Context(t, clustertest.Timeout), login.Token)
	refused := func(method string) bool {
		return m.Metric(t, "grpc_server_handled_total", `grpc_method="`+method+`"`, `grpc_code="Unavailable"`) > 0
	}
	for !refused("Put") {
		_, err := client.Put(ctx, "key", "value")
		must(t, err)
	}
	for i := 0; !refused("UserAdd"); i++ {
		_, err := client.UserAdd(ctx, fmt.Sprint("user", i), "password")
		must(t, err)
	}
}

func putJSON(ctx context.Context, m *clustertest.Member) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, m.URL+"/v3/kv/put",
		strings.NewReader(`{"key":"anNvbg=="}`))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("JSON put: %s", body)
	}
	return err
}

func TestMajorityDown_WritesWaitAsInEtcd(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd's health service ignores partitions")
	c := clustertest.Start(t, clustertest.Options{Args: quick})
	m := c.Leader(t)
	for _, other := range c.Others(m) {
		other.Kill(t)
	}
	awaitNotServing(t, m)
	client := connect(t, m)
	go func() {
		for t.Context().Err() == nil {
			_, _ = client.Put(t.Context(), "key", "value") // times out
		}
	}()
	clustertest.Retry(t, "the write waits for a leader", func(context.Context) error {
		if m.Metric(t, "etcd_server_proposals_pending") == 0 {
			return errors.New("no proposal is pending")
		}
		return nil
	})
}
