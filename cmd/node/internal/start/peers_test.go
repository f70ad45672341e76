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

// newFounder returns an empty m1 with --initial-cluster-state=new.
func newFounder(t *testing.T, m2 *secondMember) *rig {
	r := &rig{t: t, cfg: config.Default(), disk: failingDisk{Disk: datafiles.Unsynced(disk.OS())}}
	r.cfg.Name = "m1"
	r.cfg.DataDir = t.TempDir()
	r.cfg.UnsafeNoFsync = true
	r.cfg.AdvertisePeerURLs = config.MustURLs("http://127.0.0.1:1")
	r.restart()
	r.opener.Peers = peers.Surveyor{Client: m2, InTurn: true}
	r.opener.Bootstrap = func(context.Context) (bootstrap.Plan, error) { return *founded, nil }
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
	m := proto.Member{ID: id, Name: name, PeerURLs: founded.Members[0].PeerURLs}
	if started {
		m.ClientURLs = []string{"http://127.0.0.1:3"}
	}
	return []proto.Member{m, founded.Members[1]}
}

func TestLook_AsksThePeersOnceBeforeAFounding(t *testing.T) {
	const existing, lost = "--initial-cluster-state=existing", "has already been bootstrapped"
	listing := func(cluster proto.ClusterID, id proto.MemberID, name string, started bool) secondMember {
		return secondMember{cluster: cluster, members: listedFirst(id, name, started)}
	}
	for name, c := range map[string]struct {
		m2      secondMember
		verdict member.Verdict
		reason  string
		fatal   bool
	}{
		"silent":                 {secondMember{}, member.VerdictServe, "", false},
		"it comes late":          {listing(7, 1, "m1", false), member.VerdictServe, "", false},
		"an address was reused":  {listing(8, 9, "x", true), member.VerdictServe, "", false},
		"it has run":             {listing(7, 1, "m1", true), member.VerdictRefuse, lost, true},
		"its replacement has":    {listing(7, 9, "", true), member.VerdictRefuse, lost, false},
		"it was added":           {listing(7, 9, "", false), member.VerdictRefuse, existing, false},
		"to a cluster that grew": {listing(8, 9, "", false), member.VerdictRefuse, existing, false},
		"an earlier cluster":     {listing(8, 9, "m1", true), member.VerdictPostpone, "cluster 8", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFounder(t, &c.m2)
			reason := r.want(c.verdict, member.Learnt{}).Reason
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

func TestLook_WaitsBesideAnEarlierClusterUntilAPeerBegins(t *testing.T) {
	m2 := &secondMember{}
	r := newFounder(t, m2)
	for _, now := range []secondMember{
		{cluster: 8, members: listedFirst(9, "m1", true)},
		{}, // it reboots
		{cluster: 8, members: founded.Members[1:]}, // it has removed m1, and will add it again
	} {
		*m2 = now
		r.now = r.now.Add(time.Hour)
		r.want(member.VerdictPostpone, member.Learnt{})
		r.wantNoFiles()
	}
	*m2 = secondMember{cluster: 7, members: founded.Members}
	r.want(member.VerdictServe, member.Learnt{})
}

func TestForcedAgain_PassesACopyOnlyBesideItsOriginal(t *testing.T) {
	known := &proto.Membership{Members: founded.Members}
	from := func(members ...proto.Member) (answers []peers.Answer) {
		for _, m := range members {
			answers = append(answers, peers.Answer{URL: m.PeerURLs[0], Members: founded.Members})
		}
		return answers
	}
	m1, m2 := founded.Members[0], founded.Members[1]
	elsewhere := proto.Member{ID: m1.ID, PeerURLs: []string{"http://localhost:2380"}}
	for name, c := range map[string]struct {
		self    proto.Member
		answers []peers.Answer
		want    Peers
	}{
		"a recovery":                 {m1, nil, PeersDoNotObject},
		"a flag that was left in":    {m1, from(m2), PeersHaveMajority},
		"also without its peer URLs": {elsewhere, from(m2), PeersHaveMajority},
		"a copy":                     {elsewhere, from(m2, m1), PeersDoNotObject},
	} {
		if got, _ := forcedAgain(known, c.self).judge(c.answers); got != c.want {
			t.Errorf("%s: got %d", name, got)
		}
	}
}

func TestLook_FoundsNothingWhileTheMemberIsBeingStopped(t *testing.T) {
	r := newFounder(t, &secondMember{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if d := r.opener.Look(ctx, member.Learnt{}); !errors.Is(d.Reason, context.Canceled) {
		t.Errorf("got %+v", d)
	}
	r.wantNoFiles()
}

func TestLook_AnOrdinaryRestartAsksNobody(t *testing.T) {
	for _, state := range []string{"new", "existing", config.StateAuto} {
		r := newRig(t)
		m2 := &secondMember{cluster: 7, members: listedFirst(1, "m1", true)}
		r.cfg.InitialClusterState = state
		r.opener.Peers = peers.Surveyor{Client: m2, InTurn: true}
		if r.want(member.VerdictServe, member.Learnt{}); m2.asked != 0 {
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

func TestLook_FoundsNoClusterBesideItsArchive(t *testing.T) {
	away := errors.New("away")
	begin := func(store *chainStore) (*secondMember, func(member.Verdict)) {
		m2 := &secondMember{}
		r := newFounder(t, m2)
		r.opener.Backup = &backuprules.Backup{Config: &r.cfg, Store: store}
		return m2, func(verdict member.Verdict) {
			t.Helper()
			r.want(member.VerdictAskArchive, member.Learnt{})
			r.wantNoFiles()
			r.opener.AskArchive(t.Context(), func() {})
			r.want(verdict, member.Learnt{ArchiveAsked: true})
		}
	}
	for _, harmless := range []*chainStore{{of: 8}, {of: 7, err: away}} {
		_, want := begin(harmless)
		want(member.VerdictServe)
	}

	store := &chainStore{of: 7}
	m2, want := begin(store)
	want(member.VerdictPostpone)
	store.err = away // which does not undo what it has said
	want(member.VerdictPostpone)
	store.err = nil
	*m2 = secondMember{cluster: 8, members: listedFirst(9, "x", true)}
	want(member.VerdictPostpone)
	*m2 = secondMember{cluster: 7, members: listedFirst(1, "m1", false)} // m2 was just restored
	want(member.VerdictPostpone)
	m2.members[1].ClientURLs = []string{"http://127.0.0.1:4"} // this founder is only late
	want(member.VerdictServe)
}
