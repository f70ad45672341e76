package gateway

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/metadata"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/proto"
	"troupe/watchactor"
)

func TestGuard_IsTheOnlyWayToTheActors(t *testing.T) {
	// These reveal no key and change nothing.
	harmless := []string{"Raft.Status", "Raft.ReadIndex", "Raft.NextRequestID", "Store.State", "Store.WaitApplied",
		"Store.StorageVersion", "Store.NoteRange", "Store.NoteRead", "Watch.Full"}
	// These act for the member itself, or for a debug page, which needs root.
	exempt := map[string][]string{
		"quota.go": {"Raft.Propose", "Store"}, "diskfull.go": {"Store"},
		"server.go": {"Raft"}, "pagesmember.go": {"Store.Range", "Store", "Leases", "Watch"},
	}
	port := regexp.MustCompile(`cfg\.((?:Raft|Store|Watch|Leases)\b(?:\.\w+)?)`)
	files, _ := filepath.Glob("*.go")
	seen := 0
	for _, name := range files {
		if strings.HasPrefix(name, "guard") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, use := range port.FindAllStringSubmatch(string(source), -1) {
			seen++
			if !slices.Contains(harmless, use[1]) && !slices.Contains(exempt[name], use[1]) {
				t.Errorf("%s uses %s without the guard", name, use[0])
			}
		}
	}
	if seen == 0 {
		t.Error("found no use of any port")
	}
}

// guardRig is a gateway whose tokens are user names, with a policy that the test changes.
type guardRig struct {
	Auth
	t      *testing.T
	edge   *edge
	policy atomic.Pointer[authactor.Policy]
	ann    context.Context
	// behind runs when the member catches up.
	behind func()
}

func (r *guardRig) Policy() *authactor.Policy { return r.policy.Load() }

func (r *guardRig) Identify(_ context.Context, token string) (proto.Identity, error) {
	return proto.Identity{User: token, AuthRevision: r.Policy().Revision()}, nil
}

type laggingRoom struct {
	*fakeRoom
	rig *guardRig
}

func (l laggingRoom) OpenWith(owner *WatchOwner, _ watchactor.Access) (WatchStream, error) {
	return l.Open(owner)
}

func (l laggingRoom) WaitApplied(context.Context, proto.Index) error {
	l.rig.behind()
	return nil
}

func newGuardRig(t *testing.T) *guardRig {
	r := &guardRig{t: t, behind: func() {}, ann: metadata.NewIncomingContext(t.Context(), metadata.Pairs("token", "ann"))}
	empty, err := authactor.LoadPolicy(nil)
	if err != nil {
		t.Fatal(err)
	}
	r.policy.Store(empty.(*authactor.Policy))
	for _, name := range []string{"root", "ann"} {
		r.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name,
			Options: &authpb.UserAddOptions{NoPassword: true}}})
		r.apply(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}})
		r.apply(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: name}})
	}
	r.apply(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}})
	r.edge = newReadyEdge(t, func(cfg *Config) {
		room := laggingRoom{cfg.Store.(*fakeRoom), r}
		cfg.Auth, cfg.Store, cfg.Watch = r, room, room
	})
	return r
}

func (r *guardRig) apply(entry *pb.InternalRaftRequest) {
	outcome, err := r.Policy().Apply(1, entry)
	if err != nil {
		r.t.Fatal(err)
	}
	r.policy.Store(outcome.Policy.(*authactor.Policy))
}

func (r *guardRig) grant() {
	r.apply(&pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "ann",
		Perm: &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte("k")}}})
}

func (r *guardRig) put() error {
	_, err := r.edge.put(r.ann, &pb.PutRequest{Key: []byte("k")})
	return err
}

func TestGuard_DeniesAWriteOnlyAfterCatchingUp(t *testing.T) {
	r := newGuardRig(t)
	if err := r.put(); !errors.Is(err, authactor.ErrPermissionDenied) || len(r.edge.room.proposed()) != 0 {
		t.Fatalf("without a grant: %v, proposed %v", err, r.edge.room.proposed())
	}
	r.behind = r.grant
	if err := r.put(); err != nil {
		t.Fatalf("with a grant that this member had not applied: %v", err)
	}
	if h := r.edge.room.proposed()[0].Header; h.Username != "ann" || h.AuthRevision != r.Policy().Revision() {
		t.Errorf("header %v", h)
	}
}

func TestGuard_ProposesAgainOnlyAfterAnOldAuthRevision(t *testing.T) {
	for refusal, want := range map[error]int{authactor.ErrOldRevision: authAttemptsMax, context.DeadlineExceeded: 1} {
		r := newGuardRig(t)
		r.grant()
		r.edge.room.proposeFn = func(entry *pb.InternalRaftRequest) (*proto.Result, error) {
			if entry.Header.AuthRevision != r.Policy().Revision() {
				t.Errorf("proposed at auth revision %d", entry.Header.AuthRevision)
			}
			r.grant()
			return nil, refusal
		}
		if err := r.put(); !errors.Is(err, refusal) || len(r.edge.room.proposed()) != want {
			t.Errorf("%v: got %v after %d proposals", refusal, err, len(r.edge.room.proposed()))
		}
	}
}

func TestGuard_WithholdsAReadThatARevocationOvertook(t *testing.T) {
	r := newGuardRig(t)
	r.grant()
	request := &pb.RangeRequest{Key: []byte("k")}
	if _, err := r.edge.rangeKeys(r.ann, request); err != nil {
		t.Fatal(err)
	}
	r.edge.room.rangeHook = func(*pb.RangeRequest) {
		r.apply(&pb.InternalRaftRequest{AuthRoleDelete: &pb.AuthRoleDeleteRequest{Role: "ann"}})
	}
	if _, err := r.edge.rangeKeys(r.ann, request); !errors.Is(err, authactor.ErrPermissionDenied) {
		t.Errorf("got %v", err)
	}
}

func TestGuard_DeniedLockKeepsTheKeyOfAnEarlierCall(t *testing.T) {
	r := newGuardRig(t)
	r.apply(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "ann", Role: "root"}})
	found := &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: []byte("l/7"), CreateRevision: 2}}}
	r.edge.room.proposeFn = func(entry *pb.InternalRaftRequest) (*proto.Result, error) {
		if entry.Header.Username == "ann" {
			r.apply(&pb.InternalRaftRequest{AuthUserRevokeRole: &pb.AuthUserRevokeRoleRequest{Name: "ann", Role: "root"}})
		}
		return r.edge.room.result(&pb.TxnResponse{Responses: []*pb.ResponseOp{
			{Response: &pb.ResponseOp_ResponseRange{ResponseRange: found}}}}), nil
	}
	_, err := r.edge.lock(r.ann, &proto.LockRequest{Name: []byte("l"), Lease: 7})
	if proposed := r.edge.room.proposed(); err == nil || len(proposed) != 1 {
		t.Errorf("got %v after proposing %v", err, proposed)
	}
}

type auditFunc func(audit.Record)

func (f auditFunc) Record(r audit.Record) { f(r) }

func TestGuard_AuditsAccessToTheWholeDatabase(t *testing.T) {
	r := newGuardRig(t)
	var lines []string
	r.edge.cfg.Audit = auditFunc(func(r audit.Record) { lines = append(lines, string(r.Kind)+" "+r.User) })
	_, _ = r.edge.guard.housekeeping(r.ann, "Snapshot")
	_, _ = r.edge.guard.housekeeping(metadata.NewIncomingContext(t.Context(), metadata.Pairs("token", "root")), "Snapshot")
	if want := []string{"denial ann", "maintenance root"}; !slices.Equal(lines, want) {
		t.Errorf("got %q, want %q", lines, want)
	}
}

func TestGuard_AuditsTheBranchesThatRan(t *testing.T) {
	put := func(key string) *pb.RequestOp { return putOp([]byte(key), nil, 0) }
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{
		Success: []*pb.RequestOp{put("inner then")}, Failure: []*pb.RequestOp{put("inner else")}}}}
	request := &pb.TxnRequest{Success: []*pb.RequestOp{rangeOp(&pb.RangeRequest{}), nested, put("then")},
		Failure: []*pb.RequestOp{put("else")}}
	header := &pb.ResponseHeader{Revision: 5}
	done := &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{Header: header}}}
	response, err := protobuf.Marshal(&pb.TxnResponse{Succeeded: true, Responses: []*pb.ResponseOp{
		{Response: &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{Header: header, Count: 3}}},
		{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: &pb.TxnResponse{Header: header,
			Responses: []*pb.ResponseOp{done}}}},
		done,
	}})
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for _, target := range executedWrites(nil, request, bytes.NewReader(response)) {
		keys = append(keys, string(target.Key))
	}
	if want := []string{"inner else", "then"}; !slices.Equal(keys, want) {
		t.Errorf("got %q, want %q", keys, want)
	}
}
