package logentry

import (
	"cmp"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/proto"
	"troupe/raftactor/internal/rafterr"
)

// TxnLevelsMax is the deepest nesting of transactions that every member decodes. protobuf stops at 10,000 nested
// messages: the entry takes one, each level two, and the innermost operation one.
const TxnLevelsMax = (protowire.DefaultRecursionLimit - 2) / 2

// ValidateRequest refuses what must not enter the log: enum values that no version defines, and operations without
// content. Such an entry is decoded by some readers and not by others (etcd's scan of its log for versions panics on an
// unknown enum value), and it stops every member at every start. The gateway's decoder has settled the rest
// (UTF-8, lengths, unknown fields), except that an entry is nested more deeply than its request.
//
// The request must have content; that it has exactly one is not checked, as apply takes the first in etcd's order.
// The error wraps ErrInvalidRequest and names the field.
func ValidateRequest(r *etcdserverpb.InternalRaftRequest) error {
	switch {
	case r.GetRange() != nil:
		return validateRange(r.GetRange())
	case r.GetTxn() != nil:
		return validateTxn(r.GetTxn(), 1)
	case r.GetAlarm() != nil:
		return validateAlarm(r.GetAlarm())
	case r.GetAuthRoleGrantPermission() != nil:
		return validatePermission(r.GetAuthRoleGrantPermission().GetPerm())
	case max(len(r.GetAuthUserAdd().GetName()), len(r.GetAuthRoleAdd().GetName())) > proto.AuthNameBytesMax:
		return fmt.Errorf("%w: the name is longer than %d bytes", rafterr.ErrInvalidRequest, proto.AuthNameBytesMax)
	case hasContent(r):
		return nil
	}
	return fmt.Errorf("%w: it has no content", rafterr.ErrInvalidRequest)
}

// hasContent reports whether one of the fields is set that need no check of their own.
func hasContent(r *etcdserverpb.InternalRaftRequest) bool {
	return r.Put != nil || r.DeleteRange != nil || r.Compaction != nil ||
		r.LeaseGrant != nil || r.LeaseRevoke != nil || r.LeaseCheckpoint != nil ||
		r.ClusterVersionSet != nil || r.ClusterMemberAttrSet != nil || r.DowngradeInfoSet != nil ||
		r.DowngradeVersionTest != nil || hasAuthContent(r)
}

func hasAuthContent(r *etcdserverpb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil || r.AuthStatus != nil || r.Authenticate != nil ||
		r.AuthUserAdd != nil || r.AuthUserDelete != nil || r.AuthUserGet != nil || r.AuthUserChangePassword != nil ||
		r.AuthUserGrantRole != nil || r.AuthUserRevokeRole != nil || r.AuthUserList != nil ||
		r.AuthRoleList != nil || r.AuthRoleAdd != nil || r.AuthRoleDelete != nil || r.AuthRoleGet != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

func knownEnum[E ~int32](field string, value E, names map[int32]string) error {
	if _, ok := names[int32(value)]; !ok {
		return fmt.Errorf("%w: %s %d is unknown", rafterr.ErrInvalidRequest, field, value)
	}
	return nil
}

func validateRange(r *etcdserverpb.RangeRequest) error {
	return cmp.Or(knownEnum("sort order", r.SortOrder, etcdserverpb.RangeRequest_SortOrder_name),
		knownEnum("sort target", r.SortTarget, etcdserverpb.RangeRequest_SortTarget_name))
}

// validateTxn goes through both branches and all nested transactions. The outermost one has level 1.
func validateTxn(t *etcdserverpb.TxnRequest, level int) error {
	if level > TxnLevelsMax {
		return fmt.Errorf("%w: transactions are nested more than %d deep", rafterr.ErrInvalidRequest, TxnLevelsMax)
	}
	for _, c := range t.Compare {
		if err := validateCompare(c); err != nil {
			return err
		}
	}
	for _, branch := range [2][]*etcdserverpb.RequestOp{t.Success, t.Failure} {
		for _, op := range branch {
			if err := validateOp(op, level); err != nil {
				return err
			}
		}
	}
	return nil
}

// validateCompare leaves an absent target_union alone: it is decodable and means the zero value, as in etcd.
func validateCompare(c *etcdserverpb.Compare) error {
	if c == nil {
		return fmt.Errorf("%w: a comparison is missing", rafterr.ErrInvalidRequest)
	}
	return cmp.Or(knownEnum("comparison result", c.Result, etcdserverpb.Compare_CompareResult_name),
		knownEnum("comparison target", c.Target, etcdserverpb.Compare_CompareTarget_name))
}

func validateOp(op *etcdserverpb.RequestOp, level int) error {
	switch {
	case op.GetRequestRange() != nil:
		return validateRange(op.GetRequestRange())
	case op.GetRequestPut() != nil, op.GetRequestDeleteRange() != nil:
		return nil
	case op.GetRequestTxn() != nil:
		return validateTxn(op.GetRequestTxn(), level+1)
	}
	return fmt.Errorf("%w: an operation of the transaction is empty", rafterr.ErrInvalidRequest)
}

func validateAlarm(a *etcdserverpb.AlarmRequest) error {
	if a.Action == etcdserverpb.AlarmRequest_DEACTIVATE {
		return nil // an alarm of an unknown type that etcd has raised must be cleared somehow
	}
	return cmp.Or(knownEnum("alarm action", a.Action, etcdserverpb.AlarmRequest_AlarmAction_name),
		knownEnum("alarm type", a.Alarm, etcdserverpb.AlarmType_name))
}

func validatePermission(p *authpb.Permission) error {
	if p == nil {
		return nil // etcd answers "permission not given" itself
	}
	return knownEnum("permission type", p.PermType, authpb.Permission_Type_name)
}
