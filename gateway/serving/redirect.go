package serving

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Redirects reports whether a call that this member cannot serve now is sent elsewhere: by an early refusal, the end of
// its stream, or GOAWAY. Otherwise the call waits, as on etcd. Ask only once the member is in trouble.
//
// Sending a client away helps only if it follows and another member can serve it. Suppose the network between m1, m2
// and m3 fails for four seconds. A client that never reopens its keepalive stream loses its lease if m1 ends that
// stream, and loses nothing if m1 waits.
//
// With a full disk every client is sent away. etcd exits then, which moves those that know another member. So it is
// if this member will never catch up, because it is detached or stops. It must then accept no write, even as the last.
//
// The member's own calls, such as probes and backups, have no metadata. They never wait, because they are repeated.
func (s *State) Redirects(call context.Context) bool {
	r := s.published.Load()
	if r.Behind && (r.Detached || r.Damaged || r.Stopping) {
		return true
	}
	_, fromClient := metadata.FromIncomingContext(call)
	if !fromClient {
		return true
	}
	return (Follows(call) || s.diskFull()) && s.othersMayServe()
}

// Follows reports whether the caller is known to repeat a refused call, and to reopen an ended stream, at its next
// endpoint. Only clientv3 is, which names its API version in every call.
//
// It repeats every unary call after ErrTryElsewhere, and a Snapshot before its first message. It reopens Watch and
// LeaseKeepAlive. It never repeats RangeStream. Nor does it repeat the calls of the Lock and Election services, which
// may also have written already.
func Follows(call context.Context) bool {
	method, _ := grpc.Method(call)
	return strings.HasPrefix(method, "/etcdserverpb.") && method != pb.KV_RangeStream_FullMethodName &&
		len(metadata.ValueFromIncomingContext(call, rpctypes.MetadataClientAPIVersionKey)) > 0
}

// repeatsWhenUnavailable are the reads that clientv3 repeats after any error with the code Unavailable.
var repeatsWhenUnavailable = []string{
	pb.KV_Range_FullMethodName, pb.Cluster_MemberList_FullMethodName, pb.Maintenance_Alarm_FullMethodName,
	pb.Lease_LeaseTimeToLive_FullMethodName, pb.Lease_LeaseLeases_FullMethodName, pb.Auth_UserGet_FullMethodName,
	pb.Auth_UserList_FullMethodName, pb.Auth_RoleGet_FullMethodName, pb.Auth_RoleList_FullMethodName,
}

// earlyRefusal returns the error for a redirected read that fails early for a reason. clientv3 takes a read-only
// transaction or a login for a write, and would give the reason to its caller instead of trying the next endpoint.
func earlyRefusal(call context.Context, reason error) error {
	if method, _ := grpc.Method(call); Follows(call) && !slices.Contains(repeatsWhenUnavailable, method) {
		return ErrTryElsewhere
	}
	return reason
}

func (s *State) diskFull() bool {
	return s.cfg.Raft.Status().LogFull || s.cfg.DatabaseFull != nil && s.cfg.DatabaseFull()
}

// othersMayServe is false if no other member can do better. If every quorum needs this member, one can only while this
// member still takes part, and the other leads or is ahead.
func (s *State) othersMayServe() bool {
	if s.cfg.OthersMayHaveQuorum == nil || s.cfg.OthersMayHaveQuorum() {
		return true
	}
	return s.InContact() && (s.Behind() || !s.cfg.Raft.Status().IsLeader())
}

// IfRedirected wraps the function that ends a call, so that it does nothing unless Redirects holds at that moment.
func (s *State) IfRedirected(call context.Context, end context.CancelCauseFunc) context.CancelCauseFunc {
	return func(cause error) {
		if s.Redirects(call) {
			end(cause)
		}
	}
}

// RedirectWhenBehind ends a call with ErrTryElsewhere once the member is behind and Redirects holds, until stop is
// called. It keeps asking, because a member that only lags now may fill its disk or lose its files later.
func (s *State) RedirectWhenBehind(call context.Context, end context.CancelCauseFunc) (stop func() bool) {
	w := &behindWatch{state: s, call: call, end: end}
	w.arm()
	return w.stop
}

// behindWatch is the state of RedirectWhenBehind.
type behindWatch struct {
	state *State
	call  context.Context
	end   context.CancelCauseFunc

	mu      sync.Mutex
	disarm  func() bool
	stopped bool
}

func (w *behindWatch) arm() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped {
		w.disarm = context.AfterFunc(w.state.KeepingUp(), w.ask)
	}
}

func (w *behindWatch) ask() {
	if w.state.Redirects(w.call) {
		w.end(ErrTryElsewhere)
		return
	}
	time.AfterFunc(w.state.cfg.ElectionTimeout, w.arm)
}

func (w *behindWatch) stop() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	return w.disarm()
}

// AwaitDisk holds a call that is not redirected while the WAL's disk is stalled, for at most the request timeout. Raft
// would refuse it at once, although the disk may return in time.
func (s *State) AwaitDisk(call context.Context) {
	stalled := func() bool { return s.cfg.Raft.Status().DiskStalledTicks > 0 }
	if !stalled() || s.Redirects(call) {
		return
	}
	limited, cancel := context.WithTimeout(call, s.cfg.RequestTimeout)
	defer cancel()
	for stalled() && limited.Err() == nil && !s.Draining() {
		tick := time.After(s.cfg.ElectionTimeout / TicksPerElection) // a sole voter publishes nothing when its disk returns
		s.awaitChange(limited, s.published.Load(), s.cfg.Raft.Status().Leader, tick)
	}
}

// Outage returns a number that changes whenever the member loses or regains its quorum, falls behind or catches up.
func (s *State) Outage() uint64 { return s.published.Load().outage }
