package node

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"troupe/authactor"
	"troupe/cmd/node/internal/forward"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

func TestAssemble_BadAuthFlagsLeaveNoDataDirectory(t *testing.T) {
	for flag, set := range map[string]func(*Config){
		"--auth-token": func(c *Config) { c.AuthToken = "jwt,sign-method=RS256" },
		"--audit-log":  func(c *Config) { c.AuditLog = t.TempDir() },
	} {
		cfg := testConfig(t)
		cfg.DataDir = filepath.Join(cfg.DataDir, "new")
		set(&cfg)
		if _, err := Assemble(cfg, Seams{}); err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("%s: %v", flag, err)
		}
		if _, err := os.Stat(cfg.DataDir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: the data directory exists: %v", flag, err)
		}
	}
}

func TestAssemble_CreatesTheDataDirectoryOfAnAuditLogHoweverItIsSpelled(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	if err := os.Symlink(root, "link"); err != nil {
		t.Fatal(err)
	}
	for dataDir, logDir := range map[string]string{
		"a": root + "/a", root + "/b": "b", "link/c": "c", "d/": root + "/link/./d",
	} {
		cfg := testConfig(t)
		cfg.DataDir = dataDir
		cfg.AuditLog = logDir + "/audit.log"
		member, err := Assemble(cfg, Seams{})
		if err != nil {
			t.Errorf("%s in %s: %v", cfg.AuditLog, dataDir, err)
			continue
		}
		if err := member.Stop(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(dataDir, "audit.log")); err != nil {
			t.Error(err)
		}
	}
}

// startWithAuth starts a member, enables auth after the given entries, and returns the tokens of root and alice.
func startWithAuth(t *testing.T, entries ...*pb.InternalRaftRequest) (member *Troupe, tokens map[string]string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := testConfig(t)
	cfg.BcryptCost, cfg.Election = 4, 500*time.Millisecond
	member, err := Assemble(cfg, Seams{})
	check(err)
	t.Cleanup(func() { check(member.Stop(context.Background())) })
	check(member.join(within(t)))
	hash, err := member.Auth.HashPassword(within(t), "", "pw")
	check(err)
	for _, r := range append(entries, []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: hash}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice", HashedPassword: hash}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthEnable: &pb.AuthEnableRequest{}},
	}...) {
		_, err := member.Raft.Propose(within(t), r)
		check(err)
	}
	log := struct {
		localMember
		*raftactor.Client
	}{localMember{t: member}, member.Raft}
	tokens = map[string]string{}
	for _, user := range []string{"root", "alice"} {
		tokens[user], _, err = member.Auth.Login(within(t), log, user, "pw")
		check(err)
	}
	return member, tokens
}

func TestAuth_LeaseWithKeysExpires(t *testing.T) {
	t.Parallel()
	member, _ := startWithAuth(t, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 2}},
		&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Lease: 1}})
	for end := time.Now().Add(time.Minute); len(member.Store.State().LeaseKeys(1)) > 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the lease did not expire")
		}
	}
}

func TestForwardPromotion_LeaderChecksTheToken(t *testing.T) {
	member, tokens := startWithAuth(t)
	leader := httptest.NewServer(member.peerHandler())
	defer leader.Close()
	members := &proto.Membership{Members: []proto.Member{{ID: 2, PeerURLs: []string{leader.URL}}}}
	follower := leaderRaft{policy: member.Auth.Policy, peers: peerapi.NewClient(leader.Client())}
	follower.forwarder = forward.New(forward.Config{
		Calls:      new(atomic.Int64),
		Status:     func() *proto.RaftStatus { return &proto.RaftStatus{Member: 1, Leader: 2} },
		Membership: func() *proto.Membership { return members }, Timeout: time.Minute, CallsMax: 1,
		WhileLeader: sameLeader,
	})
	for token, want := range map[string]error{
		tokens["root"]: raftactor.ErrMemberNotFound, tokens["alice"]: authactor.ErrPermissionDenied,
		"abcdefghijklmnop.999999": authactor.ErrInvalidToken, "": raftactor.ErrNotLeader,
	} {
		ctx := metadata.NewIncomingContext(within(t), metadata.Pairs("token", token))
		if _, err := follower.forwardPromotion(ctx, proto.Member{ID: 3}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	_, err := follower.peers.Promote(within(t), leader.URL, 3)
	if !errors.Is(promotionRefusal(err), authactor.ErrUserEmpty) {
		t.Errorf("without a token: %v", err)
	}
}

// within returns a context with a deadline, so that a call that is never answered fails its test.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
