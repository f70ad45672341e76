//go:build long

package soak

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/campaign/storm"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// logEntriesMax entries replace the whole raft log that a member with memberFlags keeps in memory.
const logEntriesMax = 700

// memberFlags make periodic work frequent, and bounds so low that they are reached early.
var memberFlags = []string{
	"--enable-pprof", "--metrics=extensive", "--bcrypt-cost=4", "--auth-token-ttl=10",
	"--snapshot-count=300", "--snapshot-catchup-entries=300", "--auto-compaction-retention=10s",
	"--watch-progress-notify-interval=5s", "--corrupt-check-time=30s",
	"--feature-gates=CompactHashCheck=true,LeaseCheckpoint=true",
	"--backup-interval=40s", "--backup-base-interval=2m", "--backup-retention=3m",
	fmt.Sprint("--max-wals=", filesKept), fmt.Sprint("--max-snapshots=", filesKept),
	fmt.Sprint("--backup-keep=", filesKept),
}

// rig is everything that lasts for the whole run.
type rig struct {
	cluster     *clustertest.Cluster
	destination *clientv3.Client
	consoleLink string
	// jsonClient has a certificate without a name, as JSON calls need.
	jsonClient *http.Client
	// processes begins with the members.
	processes []*process
	// stops end the lasting clients.
	stops []func()
	// turns counts each lane's turns, over all rounds.
	turns [laneCount]int
}

func startRig(t *testing.T, program string) *rig {
	if runtime.GOOS != "linux" {
		t.Skip("the processes are measured through /proc")
	}
	harness.TroupeOnly(t, "actors, gauges and backups")
	harness.TroupeCtlPath(t) // keeps the compiler from running beside the cluster
	ca := testpki.NewCA("soak")
	nameless := ca.Issue(testpki.Spec{Usage: x509.ExtKeyUsageClientAuth}).ClientConfig(ca)
	r := &rig{jsonClient: &http.Client{Transport: &http.Transport{TLSClientConfig: nameless, DisableKeepAlives: true}}}
	r.startCluster(t, program, ca)
	for _, m := range r.cluster.Members {
		r.startLastingClient(t, m)
	}
	destination := harness.Start(t, harness.Options{Args: []string{"--auto-compaction-retention=1m"}})
	r.destination = destination.Client(t)
	r.startCtl(t, "mirror", "make-mirror", "--prefix="+churnPrefix, "--prune", destination.URL)
	console := r.startCtl(t, "console", "ui")
	await(t, "the console prints its link", func(context.Context) error {
		for _, line := range console.Log().Lines() {
			if strings.HasPrefix(line, "http://") {
				r.consoleLink = line
				return nil
			}
		}
		return errors.New(console.Log().Ending())
	})
	return r
}

func (r *rig) startCluster(t *testing.T, program string, ca *testpki.CA) {
	dir := t.TempDir()
	profiles := profileDir(t)
	r.cluster = clustertest.New(t, clustertest.Options{
		CA: ca, SoundFiles: true, Args: memberFlags,
		Env: []string{"GODEBUG=memprofilerate=65536"}, // by default, a leak of 2 MiB has only four samples
	})
	for _, m := range r.cluster.Members {
		backups := filepath.Join(dir, m.Name)
		m.UseProgram(program)
		m.SetArgs("--backup-dir="+backups, "--backup-url="+filepath.Join(dir, "archive"), "--audit-log="+backups+".audit")
		r.processes = append(r.processes, &process{
			name: m.Name, server: m.Server, isMember: true, backups: backups, profiles: profiles,
		})
	}
	r.cluster.Start(t)
	// The storm's clients do not log in, so they act as the name in the harness's certificate.
	api := r.cluster.Members[0].API
	await(t, "give the certificate's user the root role", func(ctx context.Context) error {
		_, errAdd := api.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "client", Password: "unused"})
		if _, err := api.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "client", Role: "root"}); err != nil {
			return errors.Join(errAdd, err)
		}
		return nil
	})
	r.cluster.EnableAuth(t)
}

// profileDir returns a directory that outlasts a failed test.
func profileDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "troupe-soak-")
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the profiles of each round are in %s", dir)
			return
		}
		must(t, os.RemoveAll(dir))
	})
	return dir
}

// startLastingClient keeps one connection with a watch and a lease, for leaks that the end of a stream would free.
func (r *rig) startLastingClient(t *testing.T, m *clustertest.Member) {
	client := m.Client(t)
	r.stops = append(r.stops, func() { client.Close() })
	var lease *clientv3.LeaseGrantResponse
	await(t, "grant a lease", func(ctx context.Context) (err error) {
		lease, err = client.Grant(ctx, 30)
		return err
	})
	renewals, err := client.KeepAlive(client.Ctx(), lease.ID)
	must(t, err)
	go discard(renewals)
	go func() {
		// A compaction ends the watch of a member that has fallen behind.
		for storm.Pause(client.Ctx(), turnPause) {
			discard(client.Watch(client.Ctx(), churnPrefix, clientv3.WithPrefix(), clientv3.WithProgressNotify()))
		}
	}()
}

func discard[T *clientv3.LeaseKeepAliveResponse | clientv3.WatchResponse](responses <-chan T) {
	for range responses {
	}
}

// startCtl runs troupectl as a harness.Server, which keeps its output and ends it with the test.
func (r *rig) startCtl(t *testing.T, name string, args ...string) *harness.Server {
	var urls []string
	for _, m := range r.cluster.Members {
		urls = append(urls, m.URL)
	}
	connection := []string{"--endpoints=" + strings.Join(urls, ","), "--dial-timeout=30s", "--command-timeout=30s"}
	args = slices.Concat(args, connection, r.cluster.Members[0].ClientCerts.ClientFlags())
	s := harness.New(t, harness.Options{NoFlags: true, Args: args})
	s.UseProgram(harness.TroupeCtlPath(t))
	must(t, s.Launch())
	r.processes = append(r.processes, &process{name: name, server: s})
	r.stops = append(r.stops, s.Close)
	return s
}

func (r *rig) stopLastingClients() {
	for _, stop := range r.stops {
		stop()
	}
}
