package raftactor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/applyactor"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/versions"
	"troupe/raftactor/internal/walactor"
)

// Errors of requests, of membership changes, of Config.Expelled and of a start. Package internal/rafterr says what each
// means, and whether the request may still be applied.
var (
	ErrTooManyRequests    = rafterr.ErrTooManyRequests
	ErrRequestTooLarge    = rafterr.ErrRequestTooLarge
	ErrTimeout            = rafterr.ErrTimeout
	ErrTimeoutLeaderFail  = rafterr.ErrTimeoutLeaderFail
	ErrNoLeader           = rafterr.ErrNoLeader
	ErrNotLeader          = rafterr.ErrNotLeader
	ErrNeverProposed      = rafterr.ErrNeverProposed
	ErrTransferTimeout    = rafterr.ErrTransferTimeout
	ErrBadTransferee      = rafterr.ErrBadTransferee
	ErrStopped            = rafterr.ErrStopped
	ErrDiskStalled        = rafterr.ErrDiskStalled
	ErrNoSpace            = rafterr.ErrNoSpace
	ErrInvalidRequest     = rafterr.ErrInvalidRequest
	ErrNotEnoughStarted   = rafterr.ErrNotEnoughStarted
	ErrUnhealthy          = rafterr.ErrUnhealthy
	ErrLearnerNotReady    = rafterr.ErrLearnerNotReady
	ErrMemberRemoved      = rafterr.ErrMemberRemoved
	ErrMemberExists       = rafterr.ErrMemberExists
	ErrMemberNotFound     = rafterr.ErrMemberNotFound
	ErrPeerURLExists      = rafterr.ErrPeerURLExists
	ErrMemberNotLearner   = rafterr.ErrMemberNotLearner
	ErrTooManyLearners    = rafterr.ErrTooManyLearners
	ErrRemovedFromCluster = rafterr.ErrRemovedFromCluster
	ErrDataRolledBack     = rafterr.ErrDataRolledBack
	ErrConfig             = rafterr.ErrConfig
	ErrFileBehindLog      = rafterr.ErrFileBehindLog
	ErrFileAheadOfLog     = rafterr.ErrFileAheadOfLog
)

// EntryBytesMax bounds the data of an entry, whatever Config.MaxRequestBytes says.
const EntryBytesMax = limits.EntryBytesMax

// Memory bounds what raft holds, in bytes. Zero means the default.
type Memory = limits.Memory

// DatabaseState is the place in the log that a copy of the database stands for.
type DatabaseState = membership.DatabaseState

// NewMemberID computes the id of a member of a new cluster, as etcd does.
func NewMemberID(peerURLs []string, token string) proto.MemberID {
	return membership.NewMemberID(peerURLs, token)
}

// AddedMemberID computes the id of a member that is added to a running cluster, as etcd does.
func AddedMemberID(peerURLs []string, now time.Time) proto.MemberID {
	return membership.AddedMemberID(peerURLs, now)
}

// NewClusterID computes the id of a new cluster, as etcd does.
func NewClusterID(members []proto.Member) proto.ClusterID { return membership.NewClusterID(members) }

// ConfStateOf returns the voters and learners of a membership, sorted by id.
func ConfStateOf(m *proto.Membership) *raftpb.ConfState { return membership.ConfStateOf(m) }

// ConfStateRecord returns the database's copy of the configuration.
func ConfStateRecord(m *proto.Membership) proto.BucketWrite { return membership.ConfStateRecord(m) }

// ValidateRequest refuses a request that a member could fail to decode. The error wraps ErrInvalidRequest.
func ValidateRequest(r *etcdserverpb.InternalRaftRequest) error { return logentry.ValidateRequest(r) }

// CountRequests returns how many of the entries can change keys, leases, users or alarms.
func CountRequests(entries []*raftpb.Entry) int { return logentry.CountRequests(entries) }

// LogMetrics are the metrics of the log and of the snapshot files, named as etcd names them.
type LogMetrics = walactor.LogMetrics

// NewLogMetrics makes the metrics and registers them with r, which may be nil for none.
func NewLogMetrics(r prometheus.Registerer) (*LogMetrics, error) { return walactor.NewLogMetrics(r) }

type (
	// Machine is the state machine, which executes committed batches in order.
	Machine = applyactor.Machine
	// Installer is a Machine that can replace its state with a leader's snapshot.
	Installer = applyactor.Installer
)

// ReplayForRestore turns consecutive entries into batches for a database that is about to get new members. version is
// this program's. apply must return only when its batch is published.
func ReplayForRestore(entries []*raftpb.Entry, m *proto.Membership, version string,
	apply func(*proto.Batch) error) error {
	return applyactor.ReplayForRestore(entries, m, version, apply)
}

type (
	// Versions is the running actor that keeps the versions of the cluster.
	Versions = versions.Versions
	// VersionsConfig says how they are kept. Membership must be set.
	VersionsConfig = versions.Config
	// VersionProposer is the raft actor as Versions needs it; Client implements it.
	VersionProposer = versions.Proposer
)
