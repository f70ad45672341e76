//go:build long

package parity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/campaign/parity/internal/wan"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
	"troupe/integration/internal/history"
	"troupe/integration/testpki"
)

// clientHost is the run's own process: the clients, the operator and the name server.
const clientHost wan.Host = 100

const (
	peerPort = 2380
	// workDir holds what is deleted after a run.
	workDir = "work"
	// roomyVolume is the size of a volume that is not meant to be small.
	roomyVolume = 2 << 30
	password    = "secret"
	// stopGrace is how long a member may take to stop.
	stopGrace = 3 * time.Second
)

// cluster is the members of a run, each a host with a volume of its own.
type cluster struct {
	scenario Scenario
	dir      string
	network  *wan.Network
	resolver wan.Resolver
	ca       *testpki.CA
	tls      *tls.Config
	// clientFiles hold the certificate of tls.
	clientFiles testpki.Files
	// members are the founders, and after them one that may join.
	members []*member
	// loggedIn says that clients need a password by now.
	loggedIn bool
	// history has the calls of all clients that connect makes.
	history *history.Recorder
}

func newHistory() *history.Recorder { return history.NewRecorder(history.Options{Prefix: appPrefix}) }

type member struct {
	host                  wan.Host
	name, url, peer, home string
	onDisk                bool
	args                  []string
	// descriptors is its limit, or 0 for that of this process.
	descriptors int

	mu     sync.Mutex
	server *harness.Server
	// wanted says that the process should be running.
	wanted bool
}

func newCluster(s Scenario, dir string) (*cluster, error) {
	c := &cluster{scenario: s, dir: filepath.Join(dir, workDir), network: wan.New(1), history: newHistory()}
	if s.Crowd != "" {
		c.network.MTU = 32 << 10 // or routing its packets would be the bottleneck
	}
	if err := errors.Join(os.Mkdir(c.dir, 0o755), c.network.AddSelf(clientHost)); err != nil {
		return nil, err
	}
	if err := c.useResolver(); err != nil {
		return nil, err
	}
	if s.TLS {
		c.ca = testpki.NewCA("parity")
		client := c.ca.Issue(testpki.Spec{CN: "client", Usage: x509.ExtKeyUsageClientAuth})
		files, err := client.Write(filepath.Join(c.dir, "client-certs"), c.ca)
		if err != nil {
			return nil, err
		}
		c.tls, c.clientFiles = client.ClientConfig(c.ca), files
	}
	for n := 1; n <= s.Members || n == s.Members+1 && s.Has("join"); n++ {
		m, err := c.newMember(n)
		if err != nil {
			return nil, fmt.Errorf("member %d: %w", n, err)
		}
		c.members = append(c.members, m)
	}
	return c, nil
}

// useResolver makes the run's own name server the only one that its processes know.
func (c *cluster) useResolver() error {
	conf := filepath.Join(c.dir, "resolv.conf")
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	return errors.Join(
		os.WriteFile(conf, fmt.Appendln(nil, "nameserver", clientHost.Address()), 0o644),
		syscall.Mount(conf, "/etc/resolv.conf", "", syscall.MS_BIND, ""),
		c.resolver.Listen(clientHost))
}

func (c *cluster) newMember(n int) (*member, error) {
	m := &member{host: wan.Host(n), name: fmt.Sprint("m", n), home: filepath.Join(c.dir, fmt.Sprint("m", n))}
	prefix, err := c.network.Add(m.host)
	if err != nil {
		return nil, err
	}
	limits, err := c.provision(m)
	if err != nil {
		return nil, err
	}
	scheme, address := "http", m.host.Address().String()
	if c.ca != nil {
		leaf := c.ca.Issue(testpki.Spec{CN: m.name, Hosts: []string{address, m.host.Name()}})
		files, err := leaf.Write(m.home+"-certs", c.ca)
		if err != nil {
			return nil, err
		}
		scheme, m.args = "https", files.ServerFlags()
	}
	listen := fmt.Sprintf("%s://%s:%d", scheme, address, peerPort)
	m.url, m.peer = fmt.Sprintf("%s://%s:2379", scheme, address), listen
	if c.scenario.Has("dns") {
		m.peer = strings.Replace(listen, address, m.host.Name(), 1)
	}
	if c.scenario.Crowd == "probes" {
		m.args = append(m.args, "--listen-metrics-urls", metricsURL(m.url))
	}
	data := filepath.Join(m.home, "data")
	m.args = slices.Concat(m.args, c.scenario.Args(), []string{
		"--name", m.name, "--data-dir", data, "--listen-client-urls", m.url, "--advertise-client-urls", m.url,
		"--listen-peer-urls", listen, "--initial-advertise-peer-urls", m.peer, "--bcrypt-cost=5",
	})
	m.server, err = harness.NewServer(harness.Options{
		Dir: data, NoFlags: true, Prefix: slices.Concat(limits, prefix), SlowDisk: c.scenario.Has("syncs"),
	})
	return m, err
}

func metricsURL(clientURL string) string { return strings.Replace(clientURL, ":2379", ":2381", 1) }

// provision gives a member its volume and its limits. A volume is a tmpfs, so that runs do not share a disk's
// queue, unless it would count against a memory limit.
func (c *cluster) provision(m *member) (prefix []string, err error) {
	if err := os.Mkdir(m.home, 0o755); err != nil {
		return nil, err
	}
	size := roomyVolume
	group := os.Getenv(cgroupVariable)
	for _, f := range c.scenario.Faults {
		switch {
		case f.Target != 0 && f.Target != int(m.host):
		case f.Kind == "volume":
			size = level(f, 300<<20, 180<<20)
		case f.Kind == "memory":
			m.onDisk = true
			prefix, err = cgroup.Limit(group, m.name, "memory.limit_in_bytes", "memory.max", level(f, 512<<20, 192<<20))
		case f.Kind == "cpu": // microseconds in each 100 ms
			prefix, err = cgroup.Limit(group, m.name, "cpu.cfs_quota_us", "cpu.max", level(f, 50_000, 20_000))
		case f.Kind == "descriptors":
			m.descriptors = level(f, 4096, 1024)
		}
	}
	if m.descriptors > 0 {
		prefix = append(prefix, "sh", "-ec", `ulimit -n "$0"; exec "$@"`, fmt.Sprint(m.descriptors))
	}
	if err != nil || m.onDisk {
		return prefix, err
	}
	return prefix, syscall.Mount("tmpfs", m.home, "tmpfs", 0, fmt.Sprint("size=", size))
}

func (c *cluster) initialMembers() []*member { return c.members[:c.scenario.Members] }

// targets returns the members that a fault strikes.
func (c *cluster) targets(f Fault) []*member {
	if f.Target == 0 {
		return c.initialMembers()
	}
	return c.members[f.Target-1 : f.Target]
}

// launch starts a member's process.
func (c *cluster) launch(m *member, args ...string) error {
	known, state := c.initialMembers(), "new"
	if !slices.Contains(known, m) {
		known, state = c.members, "existing"
	}
	var pairs []string
	for _, k := range known {
		pairs = append(pairs, k.name+"="+k.peer)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.server.SetArgs(slices.Concat(m.args, args,
		[]string{"--initial-cluster", strings.Join(pairs, ","), "--initial-cluster-state", state})...)
	m.wanted = true
	return m.server.Launch()
}

// stop signals a member and waits for its end. Like a supervisor, it kills one that takes too long.
func (m *member) stop(signal syscall.Signal) {
	m.mu.Lock()
	m.wanted = false
	m.server.Signal(signal)
	exited := m.server.Exited()
	m.mu.Unlock()
	select {
	case <-exited:
	case <-time.After(stopGrace):
		m.signal(syscall.SIGKILL)
		<-exited
	}
}

func (m *member) signal(signal syscall.Signal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.server.Signal(signal)
}

// exited returns the end of the log of a member that should be running and is not.
func (m *member) exited() (string, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.wanted || m.server.Running() {
		return "", false
	}
	return m.server.Log().Tail(1), true
}

// diskUse returns the bytes that a member has allocated. On a tmpfs that includes open files without a name.
func (m *member) diskUse() (bytes int64) {
	if volume := new(syscall.Statfs_t); !m.onDisk && syscall.Statfs(m.home, volume) == nil {
		return int64(volume.Blocks-volume.Bfree) * volume.Bsize
	}
	_ = filepath.WalkDir(m.home, func(path string, _ fs.DirEntry, _ error) error {
		if stat := new(syscall.Stat_t); syscall.Stat(path, stat) == nil { // files come and go
			bytes += stat.Blocks * 512
		}
		return nil
	})
	return bytes
}

// connect returns a client with default options, which ends with ctx.
func (c *cluster) connect(ctx context.Context, members ...*member) (*clientv3.Client, error) {
	config := clientv3.Config{Context: ctx, TLS: c.tls, Logger: zap.NewNop(),
		DialOptions: c.history.DialOptions("client")}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.url)
	}
	if c.loggedIn {
		config.Username, config.Password = "root", password
	}
	client, err := clientv3.New(config)
	if err == nil {
		context.AfterFunc(ctx, func() { client.Close() })
	}
	return client, err
}

// call is one use of a client.
type call func(context.Context, *clientv3.Client) error

// once makes a call on a new connection.
func (c *cluster) once(ctx context.Context, do call, members ...*member) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, err := c.connect(ctx, members...)
	if err != nil {
		return err
	}
	return do(ctx, client)
}

// insist repeats a call until it succeeds or ctx ends, as an operator would. It returns the last error of its own.
func (c *cluster) insist(ctx context.Context, do call, members ...*member) (err error) {
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		next := c.once(attempt, do, members...)
		cancel()
		if next == nil {
			return nil
		}
		if err == nil || ctx.Err() == nil {
			err = next
		}
		sleep(ctx, 250*time.Millisecond)
	}
	return errors.Join(err, ctx.Err())
}

// awaitServing waits until a member answers a linearizable read. The attempts overlap and have connections of their
// own, so that neither a hung call nor gRPC's back-off counts as the member's time.
func (c *cluster) awaitServing(ctx context.Context, m *member) error {
	waiting, served := context.WithCancel(ctx)
	defer served()
	for waiting.Err() == nil {
		go func() {
			attempt, cancel := context.WithTimeout(waiting, callTimeout)
			defer cancel()
			if c.once(attempt, probeHealth, m) == nil {
				served()
			}
		}()
		sleep(waiting, 300*time.Millisecond)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%s does not serve", m.name)
	}
	return nil
}

// probeHealth reads the key that `etcdctl endpoint health` reads, so that a server can tell the probe from a client.
func probeHealth(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Get(ctx, "health")
	return err
}

func read(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Get(ctx, "probe")
	return err
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
