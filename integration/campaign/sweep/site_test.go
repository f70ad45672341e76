//go:build long

package sweep

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

const (
	pollPause = 20 * time.Millisecond
	// restartPause is the supervisor's wait before it restarts a member.
	restartPause = 100 * time.Millisecond
	callTimeout  = 5 * time.Second
	// keys is how many keys the writes go round, so that the database stays small.
	keys         = 8
	ballastBytes = 1 << 20
)

var serverArgs = []string{"--heartbeat-interval=50", "--election-timeout=300", "--snapshot-count=10"}

// layout describes a cluster. The operations of its first members, the victims, fail.
type layout struct {
	name              string
	members, victims  int
	auto, separateWAL bool
	// ballast is the number of further values, of ballastBytes each.
	ballast int
}

type member struct {
	*harness.Server
	name string
	// root holds the data directory and walDir.
	root, walDir string
	id           uint64
}

func (m *member) String() string { return m.name }

// site is a cluster with a supervisor that restarts a victim that exits.
type site struct {
	t                *testing.T
	members, victims []*member
	supervisor       clustertest.Supervisor[*member]
	calls            *history.Recorder
	writes, ballast  int
	// faults are those of the current case, one for each victim.
	faults []*fault
}

func newSite(t *testing.T, l layout) *site {
	s := &site{t: t, calls: history.NewRecorder(history.Options{}), ballast: l.ballast}
	var cluster []string
	for i := range l.members {
		root, err := filepath.EvalSymlinks(t.TempDir())
		must(t, err)
		m := &member{name: fmt.Sprint("m", i+1), root: root, walDir: filepath.Join(root, "data", "member", "wal")}
		// Many nearly idle members would spend their time waking threads.
		m.Server = harness.New(t, harness.Options{Dir: filepath.Join(root, "data"), Env: []string{"GOMAXPROCS=1"}})
		s.members = append(s.members, m)
		cluster = append(cluster, m.name+"="+m.PeerURL)
	}
	s.victims = s.members[:l.victims]
	s.supervisor = clustertest.Supervisor[*member]{
		Members: s.members, Faulty: s.victims, Launch: func(m *member) { must(t, m.Launch()) },
		RestartPause: restartPause, PollPause: pollPause, Timeout: *timeout,
	}
	for _, m := range s.members {
		args := append([]string{"--name", m.name, "--initial-cluster", strings.Join(cluster, ",")}, serverArgs...)
		if l.auto {
			args = append(args, "--initial-cluster-state=auto", "--learner-promote-after=300ms")
		}
		if l.separateWAL {
			m.walDir = filepath.Join(m.root, "wal")
			args = append(args, "--wal-dir", m.walDir)
		}
		m.SetArgs(args...)
		must(t, m.Launch())
	}
	s.awaitWhole()
	for i := range l.ballast {
		s.put(fmt.Sprint("ballast-", i), strings.Repeat("b", ballastBytes))
	}
	for range 2 * keys { // up to the first snapshot
		s.write()
	}
	return s
}

// await supervises the members until check returns nil.
func (s *site) await(what string, check func(context.Context) error) {
	s.t.Helper()
	err := s.supervisor.Await(func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), callTimeout)
		defer cancel()
		return check(ctx)
	})
	if err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
}

// write has the last member acknowledge a new value, and returns that.
func (s *site) write() string {
	s.writes++
	key := fmt.Sprint("key-", s.writes%keys)
	value := fmt.Sprintf("value-%06d", s.writes)
	s.put(key, value)
	return value
}

func (s *site) put(key, value string) {
	m := s.members[len(s.members)-1]
	s.await("write", func(ctx context.Context) error {
		conn, err := m.Dial()
		if err != nil {
			return err
		}
		defer conn.Close()
		kv := pb.NewKVClient(s.calls.Conn("writer", m.name, conn))
		_, err = kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		return err
	})
}

// awaitWhole waits until all members are ready voters, and checks the victims' data. It notes their IDs.
func (s *site) awaitWhole() {
	s.t.Helper()
	for _, m := range s.members {
		s.await(m.name+" is ready", m.ready)
	}
	for _, m := range s.victims {
		s.await(m.name+" serves as a voter", func(ctx context.Context) error { return s.readAsVoter(ctx, m) })
	}
	must(s.t, s.calls.Check().Err())
}

// readAsVoter reads all keys but the ballast, once the member lists only voters.
func (s *site) readAsVoter(ctx context.Context, m *member) error {
	conn, err := m.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	list, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	if err != nil {
		return err
	}
	if len(list.Members) != len(s.members) || slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner) {
		return fmt.Errorf("%s lists the members %v", m.name, list.Members)
	}
	m.id = list.Header.MemberId
	kv := pb.NewKVClient(s.calls.Conn("reader", m.name, conn))
	_, err = kv.Range(ctx, &pb.RangeRequest{Key: []byte("key-"), RangeEnd: []byte{0}})
	return err
}

func (m *member) ready(ctx context.Context) error {
	_, err := m.get(ctx, "/readyz")
	return err
}

func (m *member) get(ctx context.Context, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+path, nil)
	if err != nil {
		return "", err
	}
	request.Close = true
	response, err := m.HTTPClient().Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s of %s: %s", path, m.name, body)
	}
	return string(body), err
}

// startWithFaults starts the victims, and waits until they are back while the disk is sound.
func (s *site) startWithFaults(faults ...*fault) {
	s.t.Helper()
	s.faults = faults
	for i, m := range s.victims {
		m.SetFileFaults(faults[i].decide)
		must(s.t, m.Launch())
	}
	for _, m := range s.victims {
		s.await(m.name+" returns", m.ready)
	}
	for _, f := range faults {
		f.end()
	}
	s.write()
	s.awaitWhole()
}

// struck reports whether the current case has failed an operation.
func (s *site) struck() bool { return slices.ContainsFunc(s.faults, (*fault).struck) }

func (s *site) firstFailure() string {
	return s.faults[slices.IndexFunc(s.faults, (*fault).struck)].firstFailure()
}

// removeRepairs deletes the files that were set aside, as an operator would: those of two repairs prevent a third.
func (m *member) removeRepairs(t *testing.T) {
	beside, err := filepath.Glob(filepath.Join(m.walDir, "*damaged*"))
	must(t, err)
	for _, path := range append(beside, m.repairs(t)...) {
		must(t, os.RemoveAll(path))
	}
}
