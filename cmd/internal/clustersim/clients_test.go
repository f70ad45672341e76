package clustersim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor"
)

var users = []string{"root", "alice", "bob"}

var (
	outcomeUnknown = []error{raftactor.ErrTimeout, raftactor.ErrTimeoutLeaderFail, raftactor.ErrStopped}
	neverProposed  = []error{
		raftactor.ErrNeverProposed, raftactor.ErrTooManyRequests, raftactor.ErrDiskStalled, raftactor.ErrNoSpace,
	}
)

func isAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// requestID identifies a request. See writeAlone for why it includes the user.
type requestID struct {
	id   uint64
	user string
}

func idOf(r *pb.InternalRaftRequest) requestID {
	return requestID{r.GetHeader().GetID(), r.GetHeader().GetUsername()}
}

// write proposes a request as a user and checks the answer against the log. It returns nil unless it succeeded.
func (p *process) write(user string, r *pb.InternalRaftRequest) *proto.Result {
	result, _ := p.writeFor(nil, user, r) // which has checked the error
	return result
}

// writeFor is write for a given caller. Without one, the seed decides whether the caller leaves.
func (p *process) writeFor(caller raftactor.Caller, user string, r *pb.InternalRaftRequest) (*proto.Result, error) {
	w := p.w
	r.Header = &pb.RequestHeader{Username: user, AuthRevision: p.troupe.Auth.Policy().Revision()}
	result, err := p.proposeFor(caller, r)
	e := w.applied[idOf(r)]
	switch {
	case w.crashes != nil && p.givesUpNeedlessly(err):
		w.fail(truthfulResponse, "%s answered %v to %v without a reason", p.Name, err, r)
	case isAny(err, outcomeUnknown):
		w.count["write with unknown outcome"]++
	case e == nil && isAny(err, neverProposed):
		if w.count["write refused"]++; errors.Is(err, raftactor.ErrNoSpace) {
			w.count["write refused for space"]++
		}
		w.refused[idOf(r)] = err
	case e == nil:
		w.fail(truthfulResponse, "%s answered %v to %v, which is not applied", p.Name, err, r)
	case !errors.Is(err, e.err) || err == nil && int64(result.Revision) != e.revision:
		w.fail(truthfulResponse, "%s answered %+v, %v to %v; want revision %d, %v", p.Name, result, err, r, e.revision, e.err)
	case err == nil:
		w.count["write acknowledged"]++
		return result, nil
	case e.authorize(r) != nil:
		w.count["write denied"]++
	}
	return nil, cmp.Or(err, errRunEnded) // a success that comes here has failed the run
}

func (w *world) writeAsRoot(p *process, r *pb.InternalRaftRequest) bool {
	return p.call("write", w.clientTimeout(), func() bool { return p.write("root", r) != nil })
}

// clientTimeout is how long a client waits for an answer before it goes on.
func (w *world) clientTimeout() time.Duration {
	if w.disks != nil || w.network != nil {
		return w.requestTimeout()
	}
	return w.cfg.Election/4 + w.upTo(w.cfg.Election/2)
}

func (w *world) uniqueValue() []byte { return fmt.Appendf(nil, "v%d", w.tick()) }

func (w *world) newPut() *pb.InternalRaftRequest {
	value := fmt.Appendf(w.uniqueValue(), "%*s", w.padding(), "")
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: keyOf(w.random.IntN(registerCount)), Value: value}}
}

// compareAndPut writes all slots if the first holds the expected value, or does not exist if that is empty.
func (w *world) compareAndPut(expected string, lease int64, slots ...int) *pb.InternalRaftRequest {
	c := &pb.Compare{Key: keyOf(slots[0]), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}}
	if expected != "" {
		c.Target, c.TargetUnion = pb.Compare_VALUE, &pb.Compare_Value{Value: []byte(expected)}
	}
	txn := &pb.TxnRequest{Compare: []*pb.Compare{c}}
	for _, slot := range slots {
		put := &pb.PutRequest{Key: keyOf(slot), Value: w.uniqueValue(), Lease: lease}
		txn.Success = append(txn.Success, putOp(put))
	}
	return &pb.InternalRaftRequest{Txn: txn}
}

func putOp(put *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

func (w *world) txnSucceeded(result *proto.Result) bool {
	var response pb.TxnResponse
	w.decode(result.Body.Pieces, &response)
	return response.Succeeded
}

// registerClient reads and writes the registers through any member.
func (w *world) registerClient(user string) {
	for ; w.faulty; w.sleep(w.upTo(w.upTo(w.cfg.Election / 2))) {
		p, slot := w.anyProcess(), w.random.IntN(registerCount)
		switch n := w.random.IntN(10); {
		case n < 4:
			w.readRegisters(p, user)
		case n < 7:
			w.writeRegisters(p, user, w.newPut())
		case n < 9:
			w.writeRegisters(p, user, w.compareAndPut(w.head().keys[slot].value, 0, slot, (slot+1)%registerCount))
		default:
			w.writeRegisters(p, user, &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: keyOf(slot)}})
		}
	}
}

func (w *world) writeRegisters(p *process, user string, r *pb.InternalRaftRequest) bool {
	return p.call("write", w.clientTimeout(), func() bool {
		op := w.beginOperation(p, r)
		result := p.write(user, r)
		if result != nil {
			op.returned, op.succeeded = w.tick(), r.Txn != nil && w.txnSucceeded(result)
		}
		return result != nil
	})
}

// readRegisters is a linearizable read.
func (w *world) readRegisters(p *process, user string) bool {
	return p.call("read", w.clientTimeout(), func() bool {
		op := w.beginOperation(p, nil)
		index, err := ask(p, func(response actors.Reply[proto.Index]) error { return p.troupe.Raft.ReadIndexTo(response) })
		p.await(func() bool { return p.troupe.Store.State().Applied >= index && !p.indexFreed() })
		if err != nil || !p.serving {
			return false
		}
		policy, m := p.troupe.Auth.Policy(), w.log[p.troupe.Store.State().Applied]
		err = policy.CheckRead(proto.Identity{User: user, AuthRevision: m.authRevision}, keyOf(0), keyOf(lockSlot))
		if want := m.access(user, m.authRevision); !errors.Is(err, want) {
			w.fail(statesMatch, "%s answers %v to a read by %s, want %v", p.Name, err, user, want)
		}
		keys := p.readKeys()
		for slot := range op.read {
			op.read[slot] = keys[slot].value
		}
		op.returned, op.position = w.tick(), 2*m.appliedAt+1
		w.count["read"]++
		return true
	})
}

func grantRole(user, role string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: user, Role: role}}
}

// setUpAuth creates the users and enables authentication.
func (w *world) setUpAuth() {
	requests := []*pb.InternalRaftRequest{
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: writerRole}},
		{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: writerRole, Perm: &authpb.Permission{
			PermType: authpb.Permission_READWRITE, Key: keyOf(0), RangeEnd: keyOf(lockSlot + 1),
		}}},
	}
	for _, user := range users {
		requests = append(requests, &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: user}})
	}
	requests = append(requests, grantRole("root", "root"), grantRole("alice", writerRole),
		&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}})
	for _, r := range requests {
		if p := w.leader(); !p.call("write", time.Minute, func() bool { return p.write("root", r) != nil }) {
			w.fail(liveness, "%v failed before the first fault%s", r, w.describe())
		}
	}
}

// administrator compacts and, if there are users, changes their access.
func (w *world) administrator() {
	for ; w.faulty; w.sleep(w.upTo(2 * w.cfg.Election)) {
		r, head, user := &pb.InternalRaftRequest{}, w.head(), users[1+w.random.IntN(2)]
		switch {
		case !head.roleExists || w.oneIn(4):
			r.Compaction = &pb.CompactionRequest{Revision: max(1, head.revision-w.random.Int64N(30))}
		case !head.authEnabled:
			r.AuthEnable = &pb.AuthEnableRequest{}
		case w.oneIn(4):
			r.AuthDisable = &pb.AuthDisableRequest{}
		case head.hasRole[user]:
			r.AuthUserRevokeRole = &pb.AuthUserRevokeRoleRequest{Name: user, Role: writerRole}
		default:
			r = grantRole(user, writerRole)
		}
		if w.writeAsRoot(w.anyProcess(), r) && r.Compaction == nil {
			w.count["auth change"]++
		}
	}
}
