//go:build compat

package differential

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	root = "root"
	// authScriptSteps is the length of a random script. Each runs on fresh servers. The normal tests stop early.
	authScriptSteps, authShortSteps = 3000, 1000
)

// Odd seeds use simple tokens, even seeds JWTs.
func TestAuth_RandomCallersGetTheSameResponsesFromBoth(t *testing.T) {
	t.Parallel()
	if *scriptFlag != "" {
		t.Skip("one script was asked for")
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("the signing key of the differential test"), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t)
	defer w.stop()
	defer w.report()
	first, last, end := uint64(1), uint64(2), time.Time{}
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	} else if *minutesFlag > 0 {
		first, end = uint64(time.Now().UnixMilli()), time.Now().Add(time.Duration(*minutesFlag*float64(time.Minute)))
	}
	steps := authScriptSteps
	if *seedFlag == 0 && *minutesFlag == 0 {
		steps = authShortSteps
	}
	reported := map[string]bool{}
	for seed := first; seed <= last || time.Now().Before(end); seed++ {
		a := &authWorld{world: w, seed: seed, jwt: seed%2 == 0, reported: reported,
			passwords: map[string]string{}, fresh: map[string]bool{}}
		// A single member cannot lose an election; the short timeout only speeds up etcd's start.
		w.flags = []string{"--heartbeat-interval", "10", "--election-timeout", "100"}
		if a.jwt {
			w.flags = append(w.flags, "--auth-token", "jwt,sign-method=HS256,ttl=1h,priv-key="+secret)
		}
		a.play(steps)
	}
}

// authWorld runs one script whose steps have callers, and tracks enough of etcd's answers to guide the generator.
type authWorld struct {
	*world
	seed         uint64
	jwt, enabled bool
	diverged     bool              // the servers may hold different state, so the script ends
	reported     map[string]bool   // the kinds of differences seen in this run
	passwords    map[string]string // of the users that can log in
	fresh        map[string]bool   // users whose last token should work
	grants       []*pb.AuthRoleGrantPermissionRequest
	alarms       []*pb.AlarmMember
}

func (w *authWorld) play(steps int) {
	w.replace()
	w.counters.scripts++
	for line := range strings.SplitSeq(authSetup, "\n") {
		s, err := parseStep(line)
		if err != nil {
			w.t.Fatal(err)
		}
		w.do(s)
	}
	for i := 0; i < steps && !w.diverged; i++ {
		w.do(authSteps(w).Example(int(w.seed)*authScriptSteps + i))
	}
	w.do(w.login(root))
	w.do(step{verb: "AuthDisable", caller: root, request: &pb.AuthDisableRequest{}})
	if !w.diverged {
		if d := cmp.Or(w.look(false), w.snapshot(step{verb: verbSnapshot})); d != nil {
			w.t.Errorf("seed %d, final state: %v", w.seed, d)
		}
	}
}

func (w *authWorld) login(user string) step {
	return call("Authenticate", &pb.AuthenticateRequest{Name: user, Password: w.passwords[user]})
}

// do runs one step. The script continues after a difference that cannot have changed any state.
func (w *authWorld) do(s step) {
	if w.diverged {
		return
	}
	w.counters.steps++
	if why := deliberatelyRefused(s); why != nil {
		if d := w.refusedByTroupe(s, why); d != nil {
			w.diverged = true
			w.t.Errorf("seed %d: %v", w.seed, d)
		}
		return
	}
	if s.request == nil {
		w.trace(s, "")
		w.stopAndStart(s)
		if !w.jwt {
			w.use(leftTokens)
			clear(w.fresh)
			for _, side := range w.sides {
				clear(side.tokens)
			}
		}
		return
	}
	responses := w.ask(s)
	etcd, troupe := responses[etcdSide], responses[troupeSide]
	w.trace(s, etcd.text)
	if d := w.compare(s, responses); d != nil {
		if kind := s.verb + "|" + etcd.err + "|" + troupe.err; !w.reported[kind] {
			w.reported[kind] = true
			w.t.Errorf("seed %d: %v", w.seed, d)
		}
		w.diverged = (etcd.err == "" || troupe.err == "") && !slices.Contains(readVerbs, s.verb)
	}
	if etcd.reply != nil {
		w.learn(s)
	}
}

// readVerbs change nothing that a later step can see.
var readVerbs = []string{"Range", verbRangeStream, verbWatchOnce, verbKeepAliveOnce, "LeaseTimeToLive", "LeaseLeases",
	"UserGet", "UserList", "RoleGet", "RoleList", "AuthStatus", "Status", "MemberList", "HashKV"}

// trace prints the script with etcd's answers when a single seed is replayed.
func (w *authWorld) trace(s step, response string) {
	if *seedFlag != 0 {
		w.t.Logf("%v => %.200s", s, response)
	}
}

// learn records the effect of a successful call.
func (w *authWorld) learn(s step) {
	switch r := s.request.(type) {
	case *pb.AuthEnableRequest:
		w.enabled = true
	case *pb.AuthDisableRequest:
		w.enabled = false
		clear(w.fresh)
	case *pb.AuthenticateRequest:
		w.fresh[r.Name] = true
	case *pb.AuthUserAddRequest:
		if !r.GetOptions().GetNoPassword() {
			w.passwords[r.Name] = r.Password
		}
	case *pb.AuthUserChangePasswordRequest:
		w.endToken(r.Name)
		if _, found := w.passwords[r.Name]; found {
			w.passwords[r.Name] = r.Password
		}
	case *pb.AuthUserDeleteRequest:
		w.endToken(r.Name)
		delete(w.passwords, r.Name)
	case *pb.AuthRoleGrantPermissionRequest:
		w.grants = append(w.grants, r)
	case *pb.AlarmRequest:
		if r.Action == pb.AlarmRequest_ACTIVATE {
			w.alarms = append(w.alarms, &pb.AlarmMember{MemberID: r.MemberID, Alarm: r.Alarm})
		}
		w.alarms = slices.DeleteFunc(w.alarms, func(a *pb.AlarmMember) bool {
			return r.Action == pb.AlarmRequest_DEACTIVATE && a.MemberID == r.MemberID && a.Alarm == r.Alarm
		})
	}
	manages := strings.HasPrefix(s.verb, "User") || strings.HasPrefix(s.verb, "Role")
	if w.jwt && manages && !slices.Contains(readVerbs, s.verb) {
		clear(w.fresh)
	}
}

// endToken follows a new password or a deletion. Only troupe then refuses the user's JWT for every call.
func (w *authWorld) endToken(user string) {
	delete(w.fresh, user)
	if w.jwt {
		for _, side := range w.sides {
			delete(side.tokens, user)
		}
	}
}

// as adds the last token that this server issued to a user. Without one, the caller's name is sent as the token.
func (s *side) as(ctx context.Context, caller string) context.Context {
	if caller == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, cmp.Or(s.tokens[caller], caller))
}

// firstResponse opens a stream, sends one request and returns the first response.
func firstResponse[Request, Response any](ctx context.Context, request *Request,
	open func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Request, Response], error),
) (*Response, error) {
	stream, err := open(ctx)
	if err != nil {
		return nil, err
	}
	if err := stream.Send(request); err != nil && !errors.Is(err, io.EOF) { // after EOF, Recv has the status
		return nil, err
	}
	return stream.Recv()
}
