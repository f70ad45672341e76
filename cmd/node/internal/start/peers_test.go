package start

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/peers"
	"troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor/disk"
)

// secondMember is the peer port of m2. It is silent without members.
type secondMember struct {
	peers.Surveyed
	cluster proto.ClusterID
	members []proto.Member
	asked   int
}

func (s *secondMember) Members(context.Context, string) ([]proto.Member, proto.ClusterID, error) {
	s.asked++
	if s.members == nil {
		return nil, 0, context.DeadlineExceeded
	}
	return s.members, s.cluster, nil
}

// newInitialMember returns an empty m1 with --initial-cluster-state=new.
func newInitialMember(t *testing.T, m2 *secondMember) *rig {
	r := &rig{t: t, cfg: config.Default(), disk: failingDisk{Disk: datafiles.Unsynced(disk.OS())}}
	r.cfg.Name = "m1"
	r.cfg.DataDir = t.TempDir()
	r.cfg.UnsafeNoFsync = true
	r.cfg.AdvertisePeerURLs = config.MustURLs("http://127.0.0.1:1")
	r.restart()
	r.opener.Peers = peers.Surveyor{Client: m2, InTurn: true}
	r.opener.Bootstrap = func(context.Context) (bootstrap.Plan, error) { return *bootstrapPlan, nil }
	t.Cleanup(func() { check(t, r.opener.Close()) })
	return r
}

func (r *rig) wantNoFiles() {
	r.t.Helper()
	if entries, err := os.ReadDir(r.cfg.DataDir); err != nil || len(entries) > 0 {
		r.t.Fatalf("the data directory has %v, %v", entries, err)
	}
}

func listedFirst(id proto.MemberID, name string, started bool) []proto.Member {
	m := proto.Member{ID: id, Name: name, PeerURLs: bootstrapPlan.Members[0].PeerURLs}
	if started {
		m.ClientURLs = []string{"http://127.0.0.1:3"}
	}
	return []proto.Member{m, bootstrapPlan.Members[1]}
}

func TestAttempt_AsksThePeersOnceBeforeABootstrap(t *testing.T) {
	const existing, lost = "--initial-cluster-state=existing", "has already been bootstrapped"
	listing := func(cluster proto.ClusterID, id proto.MemberID, name string, started bool) secondMember {
		return secondMember{cluster: cluster, members: listedFirst(id, name, started)}
	}
	for name, c := range map[string]struct {
		m2     secondMember
		action member.Action
		reason string
		fatal  bool
	}{
		"silent":                 {secondMember{}, member.ActionServe, "", false},
		"it comes late":          {listing(7, 1, "m1", false), member.ActionServe, "", false},
		"an address was reused":  {listing(8, 9, "x", true), member.ActionServe, "", false},
		"it has run":             {listing(7, 1, "m1", true), member.ActionRefuse, lost, true},
		"its replacement has":    {listing(7, 9, "", true), member.ActionRefuse, lost, false},
		"it was added":           {listing(7, 9, "", false), member.ActionRefuse, existing, false},
		"to a cluster that grew": {listing(8, 9, "", false), member.ActionRefuse, existing, false},
		"an earlier cluster":     {listing(8, 9, "m1", true), member.ActionPostpone, "cluster 8", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newInitialMember(t, &c.m2)
			reason := r.want(c.action, member.Learnt{}).Reason
			if c.m2.asked != 1 {
				t.Errorf("m2 was asked %d times", c.m2.asked)
			}
			if c.reason == "" {
				return
			}
			r.wantNoFiles()
			if !strings.Contains(reason.Error(), c.reason) || fatal.Is(reason) != c.fatal {
				t.Errorf("fatal: %t, for: %v", fatal.Is(reason), reason)
			}
		})
	}
}

func TestAttempt_WaitsBesideAnEarlierClusterUntilAPeerBegins(t *testing.T) {
	m2 := &secondMember{}
	r := newInitialMember(t, m2)
	for _, now := range []secondMember{
		{cluster: 8, members: listedFirst(9, "m1", true)},
		{}, // it reboots
		{cluster: 8, members: bootstrapPlan.Members[1:]}, // it has removed m1, and will add it again
	} {
		*m2 = now
		r.now = r.now.Add(time.Hour)
		r.want(member.ActionPostpone, member.Learnt{})
		r.wantNoFiles()
	}
	*m2 = secondMember{cluster: 7, members: bootstrapPlan.Members}
	r.want(member.ActionServe, member.Learnt{})
}

func TestForcedAgain_PassesACopyOnlyBesideItsOriginal(t *testing.T) {
	known := &proto.Membership{Members: bootstrapPlan.Members}
	from := func(members ...proto.Member) (responses []peers.Response) {
		for _, m := range members {
			responses = append(responses, peers.Response{URL: m.PeerURLs[0], Members: bootstrapPlan.Members})
		}
		return responses
	}
	m1, m2 := bootstrapPlan.Members[0], bootstrapPlan.Members[1]
	elsewhere := proto.Member{ID: m1.ID, PeerURLs: []string{"http://localhost:2380"}}
	for name, c := range map[string]struct {
		self      proto.Member
		responses []peers.Response
		want      Peers
	}{
		"a recovery":                 {m1, nil, PeersDoNotObject},
		"a flag that was left in":    {m1, from(m2), PeersHaveMajority},
		"also without its peer URLs": {elsewhere, from(m2), PeersHaveMajority},
		"a copy":                     {elsewhere, from(m2, m1), PeersDoNotObject},
	} {
		if got, _ := forcedAgain(known, c.self).evaluate(c.responses); got != c.want {
			t.Errorf("%s: got %d", name, got)
		}
	}
}

func TestAttempt_BootstrapsNothingWhileTheMemberIsBeingStopped(t *testing.T) {
	r := newInitialMember(t, &secondMember{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if d := r.opener.TryOpen(ctx, member.Learnt{}); !errors.Is(d.Reason, context.Canceled) {
		t.Errorf("got %+v", d)
	}
	r.wantNoFiles()
}

func TestAttempt_AnOrdinaryRestartAsksNobody(t *testing.T) {
	for _, state := range []string{"new", "existing", config.StateAuto} {
		r := newRig(t)
		m2 := &secondMember{cluster: 7, members: listedFirst(1, "m1", true)}
		r.cfg.InitialClusterState = state
		r.opener.Peers = peers.Surveyor{Client: m2, InTurn: true}
		if r.want(member.ActionServe, member.Learnt{}); m2.asked != 0 {
			t.Errorf("with %s, m2 was asked %d times", state, m2.asked)
		}
	}
}

// chainStore has one chain of a cluster, or fails.
type chainStore struct {
	objectstore.Store
	of  proto.ClusterID
	err error
}

func (s *chainStore) String() string { return "the store" }

func (s *chainStore) List(_ context.Context, _ objectstore.Range, visit func(objectstore.Item)) error {
	if s.err == nil {
		visit(objectstore.Item{Name: s.of.String() + "-0001", Dir: true})
	}
	return s.err
}

func TestAttempt_BootstrapsNoClusterBesideItsBackup(t *testing.T) {
	away := errors.New("away")
	begin := func(store *chainStore) (*secondMember, func(member.Action)) {
		m2 := &secondMember{}
		r := newInitialMember(t, m2)
		r.opener.Backup = &backuprules.Backup{Config: &r.cfg, Store: store}
		return m2, func(action member.Action) {
			t.Helper()
			r.want(member.ActionAskBackup, member.Learnt{})
			r.wantNoFiles()
			r.opener.AskBackup(t.Context(), func() {})
			r.want(action, member.Learnt{BackupAsked: true})
		}
	}
	for _, harmless := range []*chainStore{{of: 8}, {of: 7, err: away}} {
		_, want := begin(harmless)
		want(member.ActionServe)
	}

	store := &chainStore{of: 7}
	m2, want := begin(store)
	want(member.ActionPostpone)
	store.err = away // which does not undo what it has said
	want(member.ActionPostpone)
	store.err = nil
	*m2 = secondMember{cluster: 8, members: listedFirst(9, "x", true)}
	want(member.ActionPostpone)
	*m2 = secondMember{cluster: 7, members: listedFirst(1, "m1", false)} // m2 was just restored
	want(member.ActionPostpone)
	m2.members[1].ClientURLs = []string{"http://127.0.0.1:4"} // this founder is only late
	want(member.ActionServe)
}
