package rpcerr

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/authactor"
	"troupe/gateway/internal/admission"
	"troupe/gateway/serving"
	"troupe/raftactor"
	"troupe/storeactor"
)

// The gateway's own errors: what its checks and limits refuse. The texts are for logs; clients get the wire status in
// table.go.
var (
	// ErrUnknownAlarm refuses an alarm kind or action that does not exist.
	ErrUnknownAlarm = errors.New("gateway: unknown alarm kind or action")
	// ErrInvalidClientVersion refuses metadata client-api-version that is not valid text.
	ErrInvalidClientVersion = errors.New("gateway: invalid client api version")
	// ErrNoSpace refuses a write that would exceed the quota.
	ErrNoSpace = errors.New("gateway: database space exceeded")
	// ErrNoLeader refuses a request that asked for a leader when there is none, and ends streams that did.
	ErrNoLeader = serving.ErrNoLeader
	// ErrNotForLearner refuses what a learner does not serve.
	ErrNotForLearner = errors.New("gateway: rpc not supported for learner")
	// ErrTooManyAnswers refuses a read while too many large responses wait for memory.
	ErrTooManyAnswers = admission.ErrTooManyAnswers
	// ErrTooManyCalls refuses a call while as many of its kind, or on its connection, are in flight as there may be.
	ErrTooManyCalls = admission.ErrTooManyCalls
	// ErrExceedsMemory refuses a request or a response for which the member will not have memory later either.
	ErrExceedsMemory = admission.ErrExceedsMemory
	// ErrApplyTooLarge refuses a write that changes more keys than the member has memory for.
	ErrApplyTooLarge = errors.New("gateway: the changes of a write do not fit into memory")
	// ErrMemoryFull refuses a put, a lease or a watch while those that exist fill the member's memory.
	ErrMemoryFull = admission.ErrMemoryFull
	// ErrTryElsewhere refuses a request, or ends a stream, that this member cannot serve and another one may.
	ErrTryElsewhere = serving.ErrTryElsewhere
	// ErrDraining ends requests and streams because the member stops.
	ErrDraining = serving.ErrDraining
	// ErrWatchCanceled ends a watch stream that its client left.
	ErrWatchCanceled = errors.New("gateway: watch canceled")
	// ErrWatchPermissionLost ends a watch stream so that its client logs in again and resumes its watches.
	ErrWatchPermissionLost = errors.New("gateway: a watch has lost its permission")
	// ErrLockExpired ends the wait for a lock whose lease has ended.
	ErrLockExpired = errors.New("gateway: lock: session is expired")
	// ErrCandidateExpired is the same for an election.
	ErrCandidateExpired = errors.New("gateway: election: session is expired")
	// ErrWaiterDeleted ends a Lock or Campaign whose key is gone while its lease lives.
	ErrWaiterDeleted = errors.New("gateway: the waiter's key was deleted")
	// ErrElectionNotLeader refuses a proclamation of somebody who does not lead any more.
	ErrElectionNotLeader = errors.New("gateway: election: not leader")
	// ErrElectionNoLeader answers who asks for the leader of an election that has none.
	ErrElectionNoLeader = errors.New("gateway: election: no leader")
	// ErrLeaderMissing refuses a request without the key by which somebody leads.
	ErrLeaderMissing = errors.New("gateway: leader is not provided")
	// ErrMemberURLs refuses a new member whose peer URLs cannot be reached by members.
	ErrMemberURLs = errors.New("gateway: given member URLs are invalid")
	// ErrUnknownMethod refuses an action of a downgrade that does not exist.
	ErrUnknownMethod = errors.New("gateway: unknown method")
	// ErrDowngradeFormat refuses a downgrade to what is no version.
	ErrDowngradeFormat = errors.New("gateway: wrong downgrade target version format")
	// ErrDowngradeTarget refuses a downgrade to another version than the one right below the cluster's.
	ErrDowngradeTarget = errors.New("gateway: invalid downgrade target version")
	// ErrDowngradeRunning refuses a second downgrade.
	ErrDowngradeRunning = errors.New("gateway: cluster has a downgrade job in progress")
	// ErrClusterVersionUnknown refuses a downgrade before the cluster has a version.
	ErrClusterVersionUnknown = errors.New("gateway: cluster version not found during downgrade")
	// ErrTooManyReports refuses a report on the keys while too many wait for theirs.
	ErrTooManyReports = errors.New("gateway: too many reports on the keys are waited for")
	// ErrBadConfig is returned by New for a configuration that misses a part.
	ErrBadConfig = errors.New("gateway: configuration is incomplete")
)

// Statuses that etcd's rpctypes does not have as they appear on the wire.
var (
	// etcd maps these two to its client-side error type, which carries no status, so that they arrive as Unknown. Clients
	// and alerts are written against that.
	statusTooManyRequests  = status.Error(codes.Unknown, rpctypes.ErrorDesc(rpctypes.ErrGRPCRequestTooManyRequests))
	statusNotEnoughStarted = status.Error(codes.Unknown, rpctypes.ErrorDesc(rpctypes.ErrGRPCMemberNotEnoughStarted))
	statusNotPrimary       = status.Error(codes.Unknown, "not a primary lessor")
	statusUnknownMethod    = status.Error(codes.Unknown, "etcdserver: unknown method")
	statusCanceled         = status.Error(codes.Canceled, context.Canceled.Error())
	statusDeadline         = status.Error(codes.DeadlineExceeded, context.DeadlineExceeded.Error())
	statusNoPassword       = status.Error(codes.Unknown,
		"auth: authentication failed, password was given for no password user")
	statusVerifyOnly      = status.Error(codes.Unknown, "auth: token signing attempted with verify-only key")
	statusPasswordTooLong = status.Error(codes.Unknown, "bcrypt: password length exceeds 72 bytes")
	statusLockExpired     = status.Error(codes.Unknown, "mutex: session is expired")
	statusNotElected      = status.Error(codes.Unknown, "election: not leader")
	statusNobodyElected   = status.Error(codes.Unknown, "election: no leader")
	statusLeaderMissing   = status.Error(codes.Unknown, `"leader" field must be provided`)
)

// Statuses of our own, for what etcd does not refuse or does not have.
var (
	// etcd announces a victory to a candidate whose key is gone.
	statusCandidateExpired = status.Error(codes.Unknown, "election: session is expired")
	// etcd calls the session expired instead, although the lease lives.
	statusWaiterDeleted = status.Error(codes.Unknown, "concurrency: the waiting key was deleted")

	statusMemoryFull = status.Error(codes.ResourceExhausted, "etcdserver: keys, leases and watches fill this member's "+
		"memory: raise the memory limit, delete keys and compact, or close watches")
	// Clients and proxies retry after ResourceExhausted, and its HTTP status 429.
	statusExceedsMemory = status.Error(codes.FailedPrecondition, "etcdserver: the request or its response is too large "+
		"for this member's memory, and a retry cannot help: paginate or split it, or raise the memory limit")
	statusApplyTooLarge = status.Error(codes.FailedPrecondition, "etcdserver: the changes of this write are too large "+
		"for this member's memory, and none was made: change fewer keys at once, compact, or raise the memory limit")

	statusPasswordIgnored = status.Error(codes.FailedPrecondition, "etcdserver: this user was added with --no-password, "+
		"and can never get one: add a user without that option, and grant it the same roles")
	statusWiderPermissionStays = status.Error(codes.FailedPrecondition, "etcdserver: the role would keep its other "+
		"permission on this range: revoke that first")
	statusRootKeepsAll = status.Error(codes.FailedPrecondition, "etcdserver: the role root always has all permissions: "+
		"revoke the role from the user instead")

	statusUnknownAlarm   = status.Error(codes.InvalidArgument, "etcdserver: unknown alarm type or action")
	statusInvalidRequest = status.Error(codes.InvalidArgument, "etcdserver: invalid request")
	statusChunkOrder     = status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	statusChunkFilters   = status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	statusUnknownEnum    = status.Error(codes.InvalidArgument, "etcdserver: unknown enum value in request")
	// Unavailable means that the client may try again elsewhere; a watch is resumed where it was. The first is ours: etcd
	// lets whoever asked it to hand leadership over wait as long as the client does.
	statusTransferTimeout = status.Error(codes.Unavailable, "etcdserver: request timed out, leader transfer took too long")
	statusDiskStalled     = status.Error(codes.Unavailable, "etcdserver: the disk of this member is stalled")
	statusDamaged         = status.Error(codes.Unavailable, "etcdserver: the database of this member is damaged")
	statusUnreadable      = status.Error(codes.Unavailable, "etcdserver: the database of this member cannot be read")
	// statusAnswerTooLarge needs a code after which no client repeats a write. Node's etcd3 repeats one after Canceled,
	// Unknown, DeadlineExceeded, ResourceExhausted, Aborted, Internal and Unavailable. jetcd may after Unavailable,
	// Unknown, Unauthenticated and InvalidArgument, and clientv3 after some texts of those codes. python-etcd3 leaves
	// the endpoint after Unavailable, DeadlineExceeded and Internal. FailedPrecondition would read as a refusal.
	statusAnswerTooLarge = status.Error(codes.OutOfRange, "etcdserver: the write was applied, but its response does not "+
		"fit into this member's memory; read the values in pages, at the revision before it")
	statusReadInterrupted = status.Error(codes.Unavailable, "etcdserver: read interrupted")
	statusWatchRestarted  = status.Error(codes.Unavailable, "etcdserver: watch restarted")
	statusTooManyReports  = status.Error(codes.ResourceExhausted,
		"etcdserver: too many reports on the keys are waited for")
	statusNotImplemented = status.Error(codes.Unimplemented, "etcdserver: not implemented by this version of troupe")
)

// statusTryElsewhere has the text of a gRPC client that found no server. That is the only error of a voter after which
// clientv3 sends a write to its next endpoint, so it must be returned only if nothing was proposed.
var statusTryElsewhere = status.Error(codes.Unavailable, "there is no connection available")

// mapping is one line of the table of errors.
type mapping struct {
	// name is package.variable, compared with the sources by a test, so that no error is forgotten.
	name string
	err  error
	wire error
}

// Status turns a domain error into the error that the client gets. Errors that carry a status already pass; what is
// not in the table arrives as Unknown with its text, as with etcd.
func Status(err error) error {
	if err == context.Canceled { //nolint:errorlint // most streams end with it, and need not search the table
		return statusCanceled
	}
	for i := range errorLines { // a map would panic on an error of a type that cannot be compared
		if m := &errorLines[i]; m.wire != nil && err == m.err { //nolint:errorlint // what wraps comes after what has a status
			return m.wire
		}
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	for i := range errorLines {
		if m := &errorLines[i]; m.wire != nil && errors.Is(err, m.err) {
			return m.wire
		}
	}
	switch {
	case isPrefixQuota(err):
		// clientv3 repeats no call after this code, and recognises NOSPACE by its exact text.
		return status.Error(codes.ResourceExhausted, "etcdserver: "+err.Error())
	case errors.Is(err, context.Canceled):
		return statusCanceled
	case errors.Is(err, context.DeadlineExceeded):
		return statusDeadline
	}
	return status.Error(codes.Unknown, err.Error())
}

func isPrefixQuota(err error) bool {
	_, is := errors.AsType[*storeactor.PrefixQuotaError](err)
	return is
}

// WithoutCode makes an error of a request that was made for a request to the Lock or Election service arrive as
// etcd's do: there these services are clients of the server, whose errors carry no code. The end of the call and of the
// member are told as everywhere.
func WithoutCode(err error) error {
	if err == nil || errors.Is(err, ErrDraining) || errors.Is(err, storeactor.ErrFileDamaged) ||
		errors.Is(err, storeactor.ErrFileUnreadable) {
		return err
	}
	wire := Status(err)
	switch status.Code(wire) {
	case codes.Canceled, codes.DeadlineExceeded:
		return wire
	}
	return status.Error(codes.Unknown, status.Convert(wire).Message())
}

var statusLearnerReadOnly = status.Error(codes.FailedPrecondition, "etcdserver: "+raftactor.ErrLearnerReadOnly.Error())

var statusWatchPermissionLost = status.Error(codes.Unavailable,
	"etcdserver: a watch has lost its permission; authenticate again and resume the watches")

// statusSnapshotsOpen refuses a snapshot while as many as may be are downloaded.
var statusSnapshotsOpen = status.Error(codes.ResourceExhausted,
	"etcdserver: too many snapshots are being downloaded from this member")

// IsRefusal reports whether an error from a step of Lock or Campaign tells a client that nothing was applied.
func IsRefusal(err error) bool {
	return slices.Contains([]error{statusTooManyRequests, statusDiskStalled, statusTryElsewhere, rpctypes.ErrGRPCNoSpace,
		rpctypes.ErrGRPCCorrupt, rpctypes.ErrGRPCRequestTooLarge, rpctypes.ErrGRPCLeaseNotFound, statusMemoryFull,
		statusExceedsMemory}, Status(err)) || isPrefixQuota(err)
}

// IsDenial reports whether an error refuses the caller, as opposed to a timeout or a stop.
func IsDenial(err error) bool {
	return err != nil && (errors.Is(err, authactor.ErrPermissionDenied) || errors.Is(err, authactor.ErrUserEmpty) ||
		errors.Is(err, authactor.ErrInvalidToken) || errors.Is(err, authactor.ErrOldRevision) ||
		errors.Is(err, authactor.ErrUserNotFound))
}

// FromCancelReason turns a cancel reason back into the error that it was made of.
func FromCancelReason(reason string) error {
	for _, line := range errorLines {
		if IsDenial(line.err) && line.wire.Error() == reason {
			return line.err
		}
	}
	return errors.New(reason)
}
