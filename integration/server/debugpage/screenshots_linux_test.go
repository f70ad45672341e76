//go:build compat

package debugpage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/cmd/s3test"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// historyShown is how long the load runs before the disk stalls.
const historyShown = 8 * time.Minute

// TestScreenshots makes the pictures in docs/screenshots from three members under load, with one fault after another.
func TestScreenshots(t *testing.T) {
	if os.Getenv("TROUPE_SCREENSHOTS") == "" {
		return // not a skip, which would fail CI
	}
	b, store := findBrowser(t), s3test.NewFake(t)
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe), Partitions: true,
		SlowDisks: true, Env: append(store.Env(), harness.NewContainer(t, 1<<30).Env()...),
		Args: []string{"--election-timeout=3000"}})
	startNamed(t, c, "berlin", "lisbon", "oslo")
	m := c.Members[0] // it alone takes backups, so that its page has their jobs
	m.Terminate(t)
	m.SetArgs("--backup-url", store.URL("cluster"), "--backup-flush-interval=1s", "--backup-dir", t.TempDir(),
		"--backup-interval=10s")
	m.Start(t)
	c.MoveLeader(t, m)
	startLoad(t, func(t testing.TB) *clientv3.Client { return m.Client(t) })
	actors, cluster := m.URL+"/debug/actors", m.URL+"/debug/cluster"
	await := func(page string, patterns ...string) {
		t.Helper()
		awaitMatch(t, func() string { return fetch(t, page) }, patterns...)
	}
	await(cluster, `^Healthy`, `reached revision \d{4,}, .* \(written by berlin\)`)

	time.Sleep(historyShown) // the charts show real time
	m.SetSyncDelay(5 * time.Second)
	time.Sleep(5 * time.Second)
	m.SetSyncDelay(0)
	await(actors, `^raft/wal stalled for .*, 1m\d+s ago`)
	b.shoot(t, actors, "actors-desktop", 1440, 900)

	leave := leaveListsUnread(t, m)
	await(actors, `memory budget: .*, \d+ waiting`)
	b.shoot(t, actors, "budget-desktop", 1360, 900)
	leave()

	c.Isolate(c.Members[2])
	await(cluster, `^Cannot reach oslo \| Quorum confirmed: 2 of 3`, `lisbon up, oslo down$`, `berlin up, oslo down$`)
	b.shoot(t, cluster, "cluster-partition", 1240, 660)
	c.Heal()
	await(actors+"?format=json", `"cluster_problems":\[\]`)

	series := filepath.Join(m.Dir, "member", "backup-series") // opening a named pipe waits for a writer
	if err := syscall.Mkfifo(series+".pipe", 0o600); err != nil {
		t.Fatal(err)
	} else if err := os.Rename(series+".pipe", series); err != nil {
		t.Fatal(err)
	}
	await(actors, `of backup: .*STUCK`)
	b.shoot(t, actors, "job-desktop", 1360, 420)

	m.SetSyncDelay(time.Minute)
	await(actors, `^ *raft/wal \(stuck\)`)
	b.shoot(t, actors, "stalled-phone", 390, 844)
	m.SetSyncDelay(0)
}

// leaveListsUnread asks for lists that exceed the memory budget, and reads none.
func leaveListsUnread(t *testing.T, m *clustertest.Member) (leave func()) {
	ctx := harness.Context(t, limit)
	conn := succeeds(grpc.NewClient("passthrough:///"+strings.TrimPrefix(m.URL, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10)))(t)
	for i := range 8 {
		succeeds(m.Client(t).Put(ctx, fmt.Sprint("large/", i), strings.Repeat("v", 1<<20)))(t)
	}
	for i := range 200 { // equal lists could share their memory
		stream := succeeds(conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName))(t)
		list := &pb.RangeRequest{Key: []byte("large/"), RangeEnd: fmt.Append(nil, "large0", i)}
		if err := stream.SendMsg(list); err != nil {
			t.Fatal(err)
		}
	}
	return func() { _ = conn.Close() }
}
