package mvcc

import (
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// applyKind says what kind of entry was applied; its name is the label `op`, etcd's.
type applyKind uint8

const (
	applyPut applyKind = iota
	applyRange
	applyDeleteRange
	applyTxn
	applyCompaction
	applyLeaseGrant
	applyLeaseRevoke
	applyLeaseCheckpoint
	applyAlarm
	applyAuthEnable
	applyAuthUserAdd
	applyAuthUserDelete
	applyAuthUserChangePassword
	applyAuthUserGrantRole
	applyAuthUserRevokeRole
	applyAuthRoleAdd
	applyAuthRoleDelete
	applyAuthRoleGrantPermission
	applyAuthRoleRevokePermission
	applyAuthDisable
	applyAuthenticate
	applyAuthUserGet
	applyAuthUserList
	applyAuthRoleGet
	applyAuthRoleList
	applyUnknown // AuthStatus, for which etcd has no name
	applyClusterVersion
	applyMemberAttributes
	applyDowngrade
	applyNone // not counted: a leader's first entry, a conf change, a range that nobody waits for
)

var applyNames = [applyNone]string{
	"Put", "Range", "DeleteRange", "Txn", "Compaction", "LeaseGrant", "LeaseRevoke", "LeaseCheckpoint", "Alarm",
	"AuthEnable", "AuthUserAdd", "AuthUserDelete", "AuthUserChangePassword", "AuthUserGrantRole",
	"AuthUserRevokeRole", "AuthRoleAdd", "AuthRoleDelete", "AuthRoleGrantPermission", "AuthRoleRevokePermission",
	"AuthDisable", "Authenticate", "AuthUserGet", "AuthUserList", "AuthRoleGet", "AuthRoleList", "unknown",
	"ClusterVersionSet", "ClusterMemberAttrSet", "DowngradeInfoSet",
}

// countedKind is the kind under which an executed command is counted. etcd does not count an entry that it refuses for
// lack of the root role.
func (m *Machine) countedKind(c *proto.Command, err error) applyKind {
	if err != nil && c.Request != nil && proto.RootOnlyEntry(c.Request) && m.checkPermission(c.Request) != nil {
		return applyNone
	}
	return applyKindOf(c)
}

// applyKindOf gives the kind of a command.
func applyKindOf(c *proto.Command) applyKind {
	r := c.Request
	switch {
	case r == nil:
		return applyInternalKind(c)
	case r.Put != nil:
		return applyPut
	case r.Txn != nil:
		return applyTxn
	case r.Range != nil:
		if c.Answer == nil {
			return applyNone
		}
		return applyRange
	case r.DeleteRange != nil:
		return applyDeleteRange
	case c.Answer == nil && isAuthQuery(r):
		return applyNone
	}
	return applyRareKind(r)
}

func applyRareKind(r *pb.InternalRaftRequest) applyKind {
	switch {
	case r.Compaction != nil:
		return applyCompaction
	case r.LeaseGrant != nil:
		return applyLeaseGrant
	case r.LeaseRevoke != nil:
		return applyLeaseRevoke
	case r.LeaseCheckpoint != nil:
		return applyLeaseCheckpoint
	case r.Alarm != nil:
		return applyAlarm
	}
	return applyAuthKind(r)
}

// applyAuthKind classifies the requests of the Auth service.
func applyAuthKind(r *pb.InternalRaftRequest) applyKind {
	switch {
	case r.AuthEnable != nil:
		return applyAuthEnable
	case r.AuthUserAdd != nil:
		return applyAuthUserAdd
	case r.AuthUserDelete != nil:
		return applyAuthUserDelete
	case r.AuthUserChangePassword != nil:
		return applyAuthUserChangePassword
	case r.AuthUserGrantRole != nil:
		return applyAuthUserGrantRole
	case r.AuthUserRevokeRole != nil:
		return applyAuthUserRevokeRole
	case r.AuthRoleAdd != nil:
		return applyAuthRoleAdd
	case r.AuthRoleDelete != nil:
		return applyAuthRoleDelete
	case r.AuthRoleGrantPermission != nil:
		return applyAuthRoleGrantPermission
	case r.AuthRoleRevokePermission != nil:
		return applyAuthRoleRevokePermission
	case r.AuthDisable != nil:
		return applyAuthDisable
	case r.Authenticate != nil:
		return applyAuthenticate
	case r.AuthUserGet != nil:
		return applyAuthUserGet
	case r.AuthUserList != nil:
		return applyAuthUserList
	case r.AuthRoleGet != nil:
		return applyAuthRoleGet
	case r.AuthRoleList != nil:
		return applyAuthRoleList
	}
	return applyUnknown
}

// applyInternalKind tells the requests that apply has executed itself by what they write.
func applyInternalKind(c *proto.Command) applyKind {
	if c.Answered == nil || len(c.Writes) == 0 {
		return applyNone
	}
	switch w := &c.Writes[0]; {
	case w.Bucket == proto.BucketMembers:
		return applyMemberAttributes
	case isClusterVersion(w):
		return applyClusterVersion
	}
	return applyDowngrade
}

// applied is one entry that was applied: its cell of the histogram, and how long it took.
type applied struct {
	cell applyKind
	took time.Duration
}

// appendApplied adds an entry to what a turn applied.
func appendApplied(list []applied, kind applyKind, err error, took time.Duration) []applied {
	if kind == applyNone {
		return list
	}
	cell := 2 * kind
	if err == nil || errors.Is(err, schema.ErrCompacted) { // etcd's idea of success
		cell++
	}
	return append(list, applied{cell, took})
}
