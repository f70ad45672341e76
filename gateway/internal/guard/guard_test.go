package guard

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"troupe/authactor"
	"troupe/proto"
	"troupe/watchactor"
)

// anonymous is the user of a caller without credentials.
const anonymous = ""

func withMetadata(ctx context.Context, pairs ...string) context.Context {
	return metadata.NewIncomingContext(ctx, metadata.Pairs(pairs...))
}

func withToken(ctx context.Context, token string) context.Context {
	return withMetadata(ctx, "token", token)
}

func withCertificate(ctx context.Context, commonName string) context.Context {
	chain := []*x509.Certificate{{Subject: pkix.Name{CommonName: commonName}}}
	state := tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: credentials.TLSInfo{State: state}})
}

// refusalFor returns the error that the table demands for a user, or nil.
func (c call) refusalFor(user string) error {
	switch {
	case user == "root", slices.Contains(c.permitted, user):
		return nil
	case user == anonymous:
		return authactor.ErrUserEmpty
	}
	return authactor.ErrPermissionDenied
}

// expect makes a call. If it is refused, it must return nothing, reach no actor and be audited once.
func (r *rig) expect(ctx context.Context, c call, caller string, refusal error) {
	r.t.Helper()
	r.reached = nil
	r.denials = nil
	result, err := c.attempt(ctx, r)
	served := result != nil && !reflect.ValueOf(result).IsZero()
	switch {
	case !errors.Is(err, refusal):
		r.t.Errorf("%s by %s: got %v, want %v", c.name, caller, err, refusal)
	case refusal == nil && (!served || len(r.denials) > 0):
		r.t.Errorf("%s by %s is permitted, but returned %v and audited %+v", c.name, caller, result, r.denials)
	case refusal != nil && (served || len(r.reached) > 0 || len(r.denials) != 1):
		r.t.Errorf("%s by %s is refused, but returned %v, reached %v and audited %+v",
			c.name, caller, result, r.reached, r.denials)
	}
}

func TestGuard_EachCallNeedsItsPermission(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	for _, c := range calls {
		for _, user := range append([]string{"root"}, allUsers...) {
			r.expect(withToken(ctx, user), c, user+"'s token", c.refusalFor(user))
			r.expect(withCertificate(ctx, user), c, user+"'s certificate", c.refusalFor(user))
		}
		r.expect(ctx, c, "a caller without credentials", c.refusalFor(anonymous))
		root := withCertificate(ctx, "root")
		r.expect(withToken(root, "forged"), c, "an invalid token beside root's certificate", authactor.ErrInvalidToken)
		r.expect(withMetadata(root, "grpcgateway-accept", "*/*"), c, "a proxy with root's certificate",
			c.refusalFor(anonymous))
	}
}

func TestGuard_EachMethodIsInTheTable(t *testing.T) {
	for method := range reflect.TypeFor[*Guard]().Methods() {
		listed := slices.ContainsFunc(calls, func(c call) bool { return strings.Fields(c.name)[0] == method.Name })
		if listed == (unchecked[method.Name] != "") {
			t.Errorf("%s must be either in calls or in unchecked", method.Name)
		}
	}
}

func TestGuard_PermitsEverythingWhileAuthIsDisabled(t *testing.T) {
	r := newRig(t)
	r.apply(&entry{AuthDisable: &pb.AuthDisableRequest{}})
	for _, c := range calls {
		r.expect(t.Context(), c, "a caller without credentials", nil)
	}
}

func TestGuard_TakesAPasswordOnlyForLocalCallsWhileNobodyCanLogIn(t *testing.T) {
	r := newRig(t)
	ctx := withMetadata(t.Context(), proto.UserMetadata, "root", proto.PasswordMetadata, rightPassword)
	wrong := withMetadata(t.Context(), proto.UserMetadata, "root", proto.PasswordMetadata, "wrong")
	for _, c := range calls {
		r.cannotLogIn = false
		r.expect(ctx, c, "root's password, although it could log in", c.refusalFor(anonymous))
		r.cannotLogIn = true
		if c.scope == clusterWide {
			r.expect(ctx, c, "root's password", c.refusalFor(anonymous))
			continue
		}
		r.expect(ctx, c, "root's password", nil)
		if _, err := c.attempt(wrong, r); !errors.Is(err, authactor.ErrAuthFailed) {
			t.Errorf("%s with a wrong password: %v", c.name, err)
		}
	}
}

func TestGuard_DropsAReadWhosePermissionEndsWhileItRuns(t *testing.T) {
	for name, read := range map[string]attempt{
		"Range":      func(ctx context.Context, r *rig) (any, error) { return r.Range(ctx, getA) },
		"RangeChunk": func(ctx context.Context, r *rig) (any, error) { return r.RangeChunk(ctx, getAB, keyA, 1) },
		"ReadTxn":    readTxn(&pb.TxnRequest{Success: []*pb.RequestOp{getOpAB}}),
	} {
		r := newRig(t)
		r.meanwhile = func() { r.revokeRole("reader", "reader") }
		result, err := read(withToken(t.Context(), "reader"), r)
		if !errors.Is(err, authactor.ErrPermissionDenied) || !reflect.ValueOf(result).IsZero() {
			t.Errorf("%s returned %v, %v", name, result, err)
		}
	}
}

func TestGuard_CatchesUpBeforeItDeniesAWriteOrAWatch(t *testing.T) {
	for _, c := range []call{
		{name: "a put", attempt: propose(&entry{Put: &pb.PutRequest{Key: keyA}})},
		{name: "a watch", attempt: watch(keyA, nil)},
	} {
		r := newRig(t)
		r.catchUp = func() { r.grantRole("stranger", "owner") }
		r.expect(withToken(t.Context(), "stranger"), c, "a user with a new role", nil)
	}
}

// Apply repeats the check, and knows the caller only from the entry.
func TestGuard_AnEntryNamesItsCaller(t *testing.T) {
	r := newRig(t)
	if _, err := r.Propose(withToken(t.Context(), "writer"), &entry{Put: &pb.PutRequest{Key: keyA}}); err != nil {
		t.Fatal(err)
	}
	if h := r.proposed[0].GetHeader(); h.GetUsername() != "writer" || h.GetAuthRevision() != r.policy.Revision() {
		t.Errorf("the header is %v", h)
	}
}

func TestGuard_WithdrawsAsRootForACallThatHasLostItsPermission(t *testing.T) {
	r := newRig(t)
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{putOp(keyA)}}
	if _, err := r.Withdraw(withToken(t.Context(), "stranger"), txn, keyA, true); err != nil {
		t.Fatal(err)
	}
	if len(r.proposed) != 1 || r.proposed[0].GetHeader().GetUsername() != "root" {
		t.Errorf("proposed %v", r.proposed)
	}
}

func TestGuard_ARunningWatchFollowsThePolicy(t *testing.T) {
	r := newRig(t)
	if _, err := watch(keyA, keyC)(withToken(t.Context(), "reader"), r); err != nil {
		t.Fatal(err)
	}
	access := r.access
	for _, step := range []struct {
		name   string
		change func()
		want   watchactor.AccessDecision
	}{
		{"no change", func() {}, watchactor.Permitted},
		{"a revoked role", func() { r.revokeRole("reader", "reader") }, watchactor.Suspended},
		{"a role for a part of the range", func() { r.grantRole("reader", "narrow") }, watchactor.Suspended},
		{"a role for the whole range", func() { r.grantRole("reader", "owner") }, watchactor.Permitted},
		{"a deleted user", func() {
			r.apply(&entry{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: "reader"}})
		}, watchactor.Suspended},
		{"a new user of that name", func() {
			r.apply(&entry{AuthRoleDelete: &pb.AuthRoleDeleteRequest{Role: "reader"}})
			r.addUser("reader")
		}, watchactor.Refused},
	} {
		step.change()
		changed := access.Changed()
		result := access.Recheck(keyA, keyC)
		refusal := access.Refusal(keyA, keyC)
		if !changed || result != step.want || (refusal == "") != (step.want == watchactor.Permitted) {
			t.Errorf("after %s: changed %t, verdict %v, refusal %q", step.name, changed, result, refusal)
		}
	}
}

// The rows run in order on one Pages, which remembers correct passwords.
func TestPages_NeedThePasswordOfAUserWhoIsRootNow(t *testing.T) {
	r := newRig(t)
	pages := NewPages(r.Guard)
	unchanged := func() {}
	for i, step := range []struct {
		change         func()
		user, password string
		want           error
	}{
		{unchanged, "root", rightPassword, nil},
		{unchanged, "root", "wrong", authactor.ErrAuthFailed},
		{unchanged, "owner", rightPassword, authactor.ErrPermissionDenied},
		{func() { r.grantRole("owner", "root") }, "owner", rightPassword, nil},
		{func() { r.revokeRole("owner", "root") }, "owner", rightPassword, authactor.ErrPermissionDenied},
	} {
		step.change()
		if err := pages.RequireRootLogin(t.Context(), "/debug", step.user, step.password); !errors.Is(err, step.want) {
			t.Errorf("step %d: got %v, want %v", i, err, step.want)
		}
	}
}
