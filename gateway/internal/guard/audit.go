package guard

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/proto"
)

// Record writes to the audit log, if there is one.
func (g *Guard) Record(r audit.Record) {
	if g.cfg.Audit != nil {
		g.cfg.Audit.Record(r)
	}
}

// audit adds the caller's address and the error that the caller gets to r, and writes r to the audit log.
func (g *Guard) audit(ctx context.Context, r audit.Record, err error) {
	if g.cfg.Audit == nil {
		return
	}
	r.Remote = telemetry.RemoteOf(ctx)
	if r.User == "" && r.Kind != audit.Login {
		r.User, _ = g.certificateUser(ctx) // a certificate names a user even while authentication is disabled
	}
	r.Unprivileged = g.needsNoPermission(r, err)
	if err != nil {
		r.Error = status.Convert(rpcerr.Status(err)).Message()
	}
	g.Record(r)
}

// needsNoPermission reports whether a client without any permission could have caused the audit record r. Anybody can
// cause a denial or a failed login. A user without permissions can also log in, and can grant and revoke leases and run
// transactions that involve no key.
func (g *Guard) needsNoPermission(r audit.Record, err error) bool {
	if r.Kind == audit.Denial || r.Kind == audit.Login && err != nil {
		return true
	}
	p := g.policy()
	return p != nil && (r.Kind == audit.Login || strings.HasPrefix(r.Operation, "Lease") || r.Operation == "Txn") &&
		!p.HasPermissions(r.User)
}

func (g *Guard) auditDenial(ctx context.Context, who proto.Identity, operation string, err error,
	targets ...audit.Target) {
	if rpcerr.IsDenial(err) {
		g.noteDenial(ctx, who, operation, err)
		targets = slices.DeleteFunc(targets, isEmptyTarget)
		g.audit(ctx, audit.Record{Kind: audit.Denial, User: who.User, Operation: operation, Targets: targets}, err)
	}
}

// auditEntry writes the outcome of a proposal to the audit log, after the proposal has passed the permission check.
func (g *Guard) auditEntry(ctx context.Context, who proto.Identity, r *pb.InternalRaftRequest,
	result *proto.Result, err error) {
	if g.cfg.Audit == nil {
		return
	}
	record := audit.Record{Kind: audit.Write, User: who.User, Operation: telemetry.KindOf(r)}
	switch {
	case errors.Is(err, authactor.ErrPermissionDenied):
		record.Kind = audit.Denial
	case strings.HasPrefix(record.Operation, "Auth"):
		record.Kind = audit.AuthChange
	case rpcerr.IsDenial(err):
		record.Kind = audit.Denial
	}
	if err == nil {
		record.Revision = result.Revision
	}
	if err == nil && r.Txn != nil {
		response := net.Buffers(slices.Clone(result.Body.Pieces))
		record.Targets = executedWrites(nil, r.Txn, &response)
	} else {
		record.Targets = slices.DeleteFunc(entryTargets(r), isEmptyTarget)
	}
	g.audit(ctx, record, err)
}

func isEmptyTarget(t audit.Target) bool {
	return cmp.Or(t.Op, t.User, t.Role) == "" && len(t.Key)+len(t.RangeEnd) == 0 && t.Lease == 0 && t.Member == 0
}

// entryTargets returns the keys, leases, members, users and roles that a request refers to, for the audit log. It
// leaves out values and passwords.
func entryTargets(r *pb.InternalRaftRequest) []audit.Target {
	var t audit.Target
	switch {
	case r.Txn != nil:
		return txnTargets(nil, r.Txn)
	case r.Put != nil:
		t = putTarget(r.Put)
	case r.DeleteRange != nil:
		t = deleteTarget(r.DeleteRange)
	case r.LeaseGrant != nil, r.LeaseRevoke != nil:
		t.Lease = cmp.Or(r.LeaseGrant.GetID(), r.LeaseRevoke.GetID())
	case r.Alarm != nil:
		t.Op, t.Member = strings.ToLower(r.Alarm.Action.String())+" "+r.Alarm.Alarm.String(), r.Alarm.MemberID
	case r.AuthRoleGrantPermission != nil:
		p := r.AuthRoleGrantPermission.Perm
		t = audit.Target{Role: r.AuthRoleGrantPermission.Name, Permission: p.GetPermType().String(), Key: p.GetKey(),
			RangeEnd: p.GetRangeEnd()}
	case r.AuthRoleRevokePermission != nil:
		p := r.AuthRoleRevokePermission
		t = audit.Target{Role: p.Role, Key: p.Key, RangeEnd: p.RangeEnd}
	default:
		t.User = cmp.Or(r.AuthUserAdd.GetName(), r.AuthUserDelete.GetName(), r.AuthUserGet.GetName(),
			r.AuthUserChangePassword.GetName(), r.AuthUserGrantRole.GetUser(), r.AuthUserRevokeRole.GetName())
		t.Role = cmp.Or(r.AuthRoleAdd.GetName(), r.AuthRoleDelete.GetRole(), r.AuthRoleGet.GetRole(),
			r.AuthUserGrantRole.GetRole(), r.AuthUserRevokeRole.GetRole())
	}
	return []audit.Target{t}
}

func putTarget(r *pb.PutRequest) audit.Target {
	return audit.Target{Op: "put", Key: r.Key, Lease: r.Lease}
}

func deleteTarget(r *pb.DeleteRangeRequest) audit.Target {
	return audit.Target{Op: "delete", Key: r.Key, RangeEnd: r.RangeEnd}
}

// txnTargets appends the keys of a transaction's comparisons, and of the operations in both of its branches.
func txnTargets(targets []audit.Target, r *pb.TxnRequest) []audit.Target {
	for _, c := range r.GetCompare() {
		targets = append(targets, audit.Target{Op: "compare", Key: c.Key, RangeEnd: c.RangeEnd})
	}
	for _, op := range slices.Concat(r.GetSuccess(), r.GetFailure()) {
		if q := op.GetRequestRange(); q != nil {
			targets = append(targets, audit.Target{Op: "range", Key: q.Key, RangeEnd: q.RangeEnd})
		}
		targets = txnTargets(appendWrite(targets, op), op.GetRequestTxn())
	}
	return targets
}

func appendWrite(targets []audit.Target, op *pb.RequestOp) []audit.Target {
	if put := op.GetRequestPut(); put != nil {
		return append(targets, putTarget(put))
	}
	if del := op.GetRequestDeleteRange(); del != nil {
		return append(targets, deleteTarget(del))
	}
	return targets
}

// Field numbers of TxnResponse.
const (
	fieldTxnSucceeded = 2
	fieldTxnResponses = 3
)

// executedWrites appends the puts and deletions of the branches of r that were executed. To find those branches, it
// scans the encoded TxnResponse in response, which may be too large to decode a second time.
func executedWrites(targets []audit.Target, r *pb.TxnRequest, response io.Reader) []audit.Target {
	const bufferBytes = 64
	in, ops := bufio.NewReaderSize(response, bufferBytes), r.Failure
	for {
		field, value := nextField(in)
		switch {
		case field == 0:
			return targets
		case field == fieldTxnSucceeded && value != 0:
			ops = r.Success
			continue
		case field == fieldTxnResponses && len(ops) > 0:
			op := ops[0]
			targets, ops = appendWrite(targets, op), ops[1:]
			if nested := op.GetRequestTxn(); nested != nil {
				_, size := nextField(in) // the only field of the ResponseOp
				targets = executedWrites(targets, nested, io.LimitReader(in, size))
				continue
			}
		}
		_, _ = io.CopyN(io.Discard, in, value) // at the end of the input, nextField returns 0
	}
}

// nextField reads a protobuf tag and the varint after it, which is the field's value or its length. It returns field 0
// at the end of the input.
func nextField(in io.ByteReader) (field protowire.Number, value int64) {
	tag, _ := binary.ReadUvarint(in)
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return 0, 0
	}
	field, _ = protowire.DecodeTag(tag)
	return field, int64(n)
}
