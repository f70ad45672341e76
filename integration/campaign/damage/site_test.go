//go:build long

package damage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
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
	pollPause = 100 * time.Millisecond
	// restartsMax is how often the supervisor restarts a member in one round. systemd gives up as well.
	restartsMax = 5
	// entriesBehind is more than a leader keeps in memory: --snapshot-catchup-entries, and up to 100 others.
	entriesBehind = 120
)

var serverArgs = []string{
	"--initial-cluster-state=auto", "--election-timeout=500", "--learner-promote-after=500ms",
	"--snapshot-count=15", "--snapshot-catchup-entries=5", "--max-snapshots=2", "--backend-batch-interval=200ms",
	"--max-txn-ops=1000", "--bcrypt-cost=4", "--backup-flush-interval=1s",
}

// site is a cluster with its clients, its archive, and a supervisor that restarts a member that exits.
type site struct {
	*clients
	t          *testing.T
	members    []*clustertest.Member
	supervisor clustertest.Supervisor[*clustertest.Member]
	// dir holds the archive, the backups, and the evidence of the current round.
	dir          string
	fixedRecords string
	stopLoad     func()
	// badSegments are the paths of the WAL segments that earlier rounds have damaged, by member ID. A member that no
	// longer needs one keeps it, and reports it again at each start.
	badSegments map[uint64][]string

	// The rest belongs to the current round.
	victim *clustertest.Member
	// down is the member that the round has stopped, or nil.
	down *clustertest.Member
	logs []*harness.Log
}

func newSite(t *testing.T, size int, seed uint64) *site {
	s := &site{t: t, dir: t.TempDir(), badSegments: map[uint64][]string{}}
	s.clients = &clients{
		findings: &findings{first: map[finding]error{}}, calls: history.NewRecorder(history.Options{}),
		writer: newWriter(seed),
	}
	s.members = clustertest.New(t, clustertest.Options{
		Kinds: clustertest.Of(size, harness.Troupe), Args: append([]string{"--backup-url", s.backupURL()}, serverArgs...),
		Env: []string{"GOMAXPROCS=1"}, // many nearly idle members would spend their time waking threads
	}).Members
	s.supervisor = clustertest.Supervisor[*clustertest.Member]{
		Members: s.members, Launch: s.launch, PollPause: pollPause, RestartsMax: restartsMax,
		StaysDown: func(m *clustertest.Member) bool { return m == s.down || s.hasRefused() },
	}
	return s
}

func (s *site) backupURL() string { return filepath.Join(s.dir, "archive") }

func (s *site) start() {
	for _, m := range s.members {
		m.Launch(s.t)
	}
	first := s.members[0]
	s.awaitCall("store leases, a user and a role", first, s.createRecords)
	s.advance(first, 10)
	s.awaitCall("save the first backup", first, s.download)
	s.awaitWhole()
	s.stopLoad = s.startLoad(s.t.Context(), s.members)
	s.t.Cleanup(s.stopLoad)
}

// await supervises the members until check returns nil, or a sole member refuses to run. It ends the test if check
// fails after a finding, or for too long.
func (s *site) await(what string, check func() error) {
	err := s.supervisor.Await(func() error {
		if s.hasRefused() {
			return nil
		}
		err := check()
		if err != nil && len(s.found()) > 0 {
			s.t.Fatalf("%s: %.300v", what, err)
		}
		return err
	})
	if err == nil {
		return
	}
	result := stuck
	if errors.Is(err, clustertest.ErrUnexpectedExit) {
		result = spread
	}
	s.t.Fatalf("%s: %v", what, s.report(result, s.victim, err))
}

func (s *site) awaitCall(what string, m *clustertest.Member, do call) {
	s.await(what, func() error { return attempt(s.t.Context(), m, do) })
}

func (s *site) advance(via *clustertest.Member, writes int) {
	for range writes {
		s.awaitCall("write", via, s.write)
	}
}

func (s *site) launch(m *clustertest.Member) {
	s.logs = append(s.logs, m.Log())
	s.down = nil
	m.Launch(s.t)
}

func (s *site) kill(m *clustertest.Member) {
	s.down = m
	m.Kill(s.t)
}

// hasRefused reports whether a sole member has given up a start.
func (s *site) hasRefused() bool {
	m := s.victim
	if len(s.members) > 1 || m == nil || m == s.down || m.Log().Contains(harness.ReadyMessage) {
		return false
	}
	return !m.Running() && m.ExitCode(s.t) > 0
}

// awaitWhole waits until the members are ready and are the only voters, and has each of them serve all its data.
func (s *site) awaitWhole() {
	calls := append([]call{ready, s.checkVoters}, s.reads()...)
	s.await("the cluster is whole", func() error {
		for _, do := range calls {
			var errs []error
			for _, m := range s.members {
				errs = append(errs, attempt(s.t.Context(), m, do))
			}
			err := errors.Join(errs...)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// checkVoters also updates the member's ID.
func (s *site) checkVoters(ctx context.Context, m *clustertest.Member) error {
	list, err := m.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	if err != nil {
		return err
	}
	m.ID = list.Header.MemberId
	for _, want := range s.members {
		votes := slices.ContainsFunc(list.Members, func(got *pb.Member) bool {
			return got.ID == want.ID && got.Name == want.Name && !got.IsLearner &&
				slices.Equal(got.PeerURLs, []string{want.PeerURL}) && slices.Equal(got.ClientURLs, []string{want.URL})
		})
		if !votes || len(list.Members) != len(s.members) {
			return fmt.Errorf("%s lists the members %v", m, list.Members)
		}
	}
	return nil
}

func ready(ctx context.Context, m *clustertest.Member) error {
	return request(ctx, m, http.MethodGet, "/readyz")
}

// request returns an error unless the member answers 200.
func request(ctx context.Context, m *clustertest.Member, method, path string) error {
	r, err := http.NewRequestWithContext(ctx, method, m.URL+path, nil)
	if err != nil {
		return err
	}
	response, err := m.HTTPClient().Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s of %s: %s", path, m, body)
	}
	return err
}

// copyFiles copies a directory into the site's own, if the evidence of failures is to be kept.
func (s *site) copyFiles(from, name string) {
	if *keepDir == "" {
		return
	}
	to := filepath.Join(s.dir, name)
	must(s.t, os.RemoveAll(to))
	must(s.t, exec.Command("cp", "-R", from, to).Run()) // which skips the preallocated parts
}

// keepEvidence stops the members, and saves their files and logs.
func (s *site) keepEvidence(dir string) {
	for _, m := range s.members {
		m.Kill(s.t)
		s.copyFiles(filepath.Dir(m.Dir), m.Name)
		s.saveLog(m.Name+".log", m.Log())
	}
	for i, log := range s.logs {
		s.saveLog(fmt.Sprintf("earlier-%d.log", i+1), log)
	}
	must(s.t, os.MkdirAll(dir, 0o755))
	must(s.t, exec.Command("cp", "-R", s.dir+"/.", dir).Run())
	s.t.Logf("the files and logs are in %s", dir)
}

func (s *site) saveLog(name string, log *harness.Log) {
	must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(strings.Join(log.Lines(), "\n")+"\n"), 0o644))
}
