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

// Redirects reports whether a call that this member cannot serve now should be sent to another member, by an early
// error, the end of its stream, or GOAWAY. If not, the call waits, as it would on etcd. The result is meaningful only
// while the member cannot serve the call.
//
// Redirecting helps only if the client retries (see Follows) and another member can serve it. For example, the network
// between m1, m2 and m3 fails for four seconds. A client that never reopens its keepalive stream loses its lease if m1
// ends that stream, but loses nothing if m1 lets the stream wait.
//
// There are three exceptions:
//   - If this member's disk is full and another member may serve, every client is redirected. etcd exits on a full
//     disk, which also moves all clients that have another endpoint.
//   - If this member is behind and will never catch up, every client is redirected. That is so if its files are no
//     longer at their path (Detached), if it cannot use its database (Damaged), or if it is stopping. The member must
//     then accept no write, even if no other member is left.
//   - The member's own calls, such as probes and backups, never wait, because they are retried anyway. They are
//     recognized by having no gRPC metadata.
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

// Follows reports whether the call's client is known to retry a rejected call, or to reopen an ended stream, at its
// next endpoint. That is known only of clientv3, which is recognized by the API version that it sends with every call.
//
// After ErrTryElsewhere, clientv3 retries every unary call, and a Snapshot call that has not had its first message. It
// also reopens Watch and LeaseKeepAlive streams. It never retries RangeStream. Nor does it retry the calls of the Lock
// and Election services, which may have written something already.
func Follows(call context.Context) bool {
	method, _ := grpc.Method(call)
	return strings.HasPrefix(method, "/etcdserverpb.") && method != pb.KV_RangeStream_FullMethodName &&
		len(metadata.ValueFromIncomingContext(call, rpctypes.MetadataClientAPIVersionKey)) > 0
}

// repeatsWhenUnavailable lists the reads that clientv3 retries after any error with the code Unavailable.
var repeatsWhenUnavailable = []string{
	pb.KV_Range_FullMethodName, pb.Cluster_MemberList_FullMethodName, pb.Maintenance_Alarm_FullMethodName,
	pb.Lease_LeaseTimeToLive_FullMethodName, pb.Lease_LeaseLeases_FullMethodName, pb.Auth_UserGet_FullMethodName,
	pb.Auth_UserList_FullMethodName, pb.Auth_RoleGet_FullMethodName, pb.Auth_RoleList_FullMethodName,
}

// earlyRefusal returns the error for a read that fails early so that its client tries another member. That is usually
// the parameter reason. But clientv3 treats some reads as writes, such as a read-only transaction or a login, and would
// return reason to the application instead of trying the next endpoint. Those calls get ErrTryElsewhere.
func earlyRefusal(call context.Context, reason error) error {
	if method, _ := grpc.Method(call); Follows(call) && !slices.Contains(repeatsWhenUnavailable, method) {
		return ErrTryElsewhere
	}
	return reason
}

func (s *State) diskFull() bool {
	return s.cfg.Raft.Status().LogFull || s.cfg.DatabaseFull != nil && s.cfg.DatabaseFull()
}

// othersMayServe reports whether another member may be able to serve a call that this member cannot. That is true if
// the others may have a quorum without this member. If every quorum needs this member, it is true only while this
// member is still in contact with a quorum, and either is behind or is not the leader.
func (s *State) othersMayServe() bool {
	if s.cfg.OthersMayHaveQuorum == nil || s.cfg.OthersMayHaveQuorum() {
		return true
	}
	return s.InContact() && (s.Behind() || !s.cfg.Raft.Status().IsLeader())
}

// IfRedirected wraps end, the function that ends a call. The wrapper calls end only if Redirects is true for the call
// at that time.
func (s *State) IfRedirected(call context.Context, end context.CancelCauseFunc) context.CancelCauseFunc {
	return func(cause error) {
		if s.Redirects(call) {
			end(cause)
		}
	}
}

// RedirectWhenBehind ends a call with ErrTryElsewhere once the member cannot keep up with the cluster and the call
// should be sent to another member (see Redirects), unless stop is called first. While the member is behind, it checks
// Redirects again after every election timeout, because a member that only lags now may later fill its disk or lose its
// files.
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

// AwaitDisk makes a call wait while the WAL's disk is stalled, for at most the request timeout. It returns at once if
// the call should be sent to another member instead (see Redirects). Without the wait, raft would reject the call
// immediately, although the disk may recover in time.
func (s *State) AwaitDisk(call context.Context) {
	stalled := func() bool { return s.cfg.Raft.Status().DiskStalledTicks > 0 }
	if !stalled() || s.Redirects(call) {
		return
	}
	limited, cancel := context.WithTimeout(call, s.cfg.RequestTimeout)
	defer cancel()
	for stalled() && limited.Err() == nil && !s.Draining() {
		// Poll, because a sole voter publishes no new state when its disk recovers.
		tick := time.After(s.cfg.ElectionTimeout / TicksPerElection)
		s.awaitChange(limited, s.published.Load(), s.cfg.Raft.Status().Leader, tick)
	}
}

// Outage returns a number that changes whenever the member loses or regains its quorum, falls behind or catches up.
func (s *State) Outage() uint64 { return s.published.Load().outage }
