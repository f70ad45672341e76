package history

import (
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"
)

// never is the end of what has not ended.
const never = time.Duration(math.MaxInt64)

// Options say what a history covers.
type Options struct {
	// Prefix selects the keys that are checked. The empty prefix selects all.
	Prefix string
	// Base is the last revision that may have changed those keys without a recorded call.
	Base int64
	// UnrecordedCompactions says that the members compact by themselves, or for a client that is not recorded.
	UnrecordedCompactions bool
	// CleanupTimeout is how long a Calm cluster may take to end an expired lease, or to withdraw a waiter that has left.
	// It is also how long a write must have waited to count as failed, if its caller then leaves.
	CleanupTimeout time.Duration
}

// history is what the clients saw. Times count from the start of the recording.
type history struct {
	Options
	calls   []*call
	watches []*watch
	periods []*period
	// allowances matter only to CheckForks.
	allowances []*allowance
}

// call is one request and its result. A renewal is a call too, and so is each response of Observe.
type call struct {
	client, member string
	method         string
	request        protobuf.Message
	// response is nil unless the call has succeeded.
	response protobuf.Message
	err      error
	// left says that the caller cancelled the call, or that its deadline passed.
	left       bool
	begin, end time.Duration
}

// watch is one watch on one stream. A client that reconnects creates another.
type watch struct {
	client, member string
	request        *pb.WatchCreateRequest
	deliveries     []*delivery
	// stream is only compared.
	stream *recordedStream
}

// delivery is one response to a watch.
type delivery struct {
	watch    *watch
	response *pb.WatchResponse
	at       time.Duration
}

// Condition is something that the test knows about the cluster, and that a guarantee depends on.
type Condition string

const (
	// Ready means that the member has become ready, and that its process has not ended.
	Ready Condition = "is ready"
	// Quorate means that the member keeps its quorum, and that nothing fails but a leader other than itself.
	Quorate Condition = "keeps its quorum"
	// Leaderless means that the member is cut off and knows no leader, and stays so until it has noticed the callers
	// that left meanwhile.
	Leaderless Condition = "is cut off and knows no leader"
	// Foreign means that the member runs etcd or a release before 0.9.0, whose headers can be ahead of a watch's events.
	Foreign Condition = "runs another program"
	// Calm means that all members run and reach each other, and that none pauses for two election timeouts or needs a
	// snapshot. It names no member. No earlier fault may have lasted longer than Options.CleanupTimeout, or a member may
	// have given up a withdrawal.
	Calm Condition = "the cluster is calm"
)

// period is a time in which a condition held.
type period struct {
	condition  Condition
	member     string
	begin, end time.Duration
}

// covering returns a period in which the condition held for the member from begin to end, or nil.
func (h *history) covering(condition Condition, member string, begin, end time.Duration) *period {
	for _, p := range h.periods {
		if p.condition == condition && p.member == member && p.begin <= begin && end <= p.end {
			return p
		}
	}
	return nil
}

// calmFor returns the first moment by which the cluster had been calm for a duration since begin. The period is nil
// if there is no such moment.
func (h *history) calmFor(duration, begin time.Duration) (time.Duration, *period) {
	for _, p := range h.periods {
		if from := max(begin, p.begin); p.condition == Calm && p.end-from > duration {
			return from + duration, p
		}
	}
	return never, nil
}
