package applyactor

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/raftcore"
	"troupe/raftactor/internal/recovery"
	"troupe/raftactor/internal/v2request"
)

// Core is the apply actor without its surroundings: committed entries in, one batch for the state machine out. It
// owns the membership in force at each entry. What it does to an entry is a function of the entry and of what came
// before it, and nothing else, as every member must do the same.
type Core struct {
	Membership *proto.Membership
	// LearnersMax is --max-learners, equal on all members.
	LearnersMax int
	// Version is this program's, against which cluster versions are checked.
	Version string
	// next is the index that must come next, 0 before the first entry.
	next uint64
	// installed is set from a leader's snapshot until the next batch, which replaces the conf state that came with it.
	installed bool
	// v2Keys are those that entries have written since the start or the last snapshot.
	v2Keys v2request.Keys
	// Served is set once troupe has served from this directory. From then on, v2 keys stop no start.
	Served bool
}

// holdsSnapshots reports whether v2 keys are about to stop this start. A snapshot would replace their entries, so the
// next start would not find the keys, and the old etcd would have lost them. A member that already serves holds no
// snapshot back, because its WAL would grow without end.
func (a *Core) holdsSnapshots() bool { return !a.Served && a.v2Keys.Any() }

// apply makes the batch of a work, and the conf changes that raft must be given before the batch is handed on.
//
// Every entry becomes one command, also those that concern nobody, because every entry moves the consistent index.
func (a *Core) apply(w *raftcore.ApplyWork) (*proto.Batch, []*raftcore.ConfChanged) {
	batch := &proto.Batch{Commands: make([]proto.Command, len(w.Entries)), Bytes: w.Bytes}
	var changes []*raftcore.ConfChanged
	for i, e := range w.Entries {
		index := e.GetIndex()
		if a.next != 0 && index != a.next {
			actors.Must(false, "entry %d to apply where %d is due", index, a.next)
		}
		a.next = index + 1
		c := &batch.Commands[i]
		c.Index, c.Term = proto.Index(e.GetIndex()), proto.Term(e.GetTerm())
		switch e.GetType() {
		case raftpb.EntryNormal:
			var waiter *raftcore.Propose
			if w.Waiters != nil {
				waiter = w.Waiters[i]
			}
			a.normal(c, e, waiter)
		case raftpb.EntryConfChange:
			changes = append(changes, a.confChange(c, e))
		default:
			actors.Must(false, "entry %d has type %v, which no member of etcd writes", e.GetIndex(), e.GetType())
		}
		if e.GetType() == raftpb.EntryConfChange || a.installed {
			batch.ConfState, a.installed = membership.EncodeConfState(membership.ConfStateOf(a.Membership)), false
		}
		c.Membership, c.ConfState = a.Membership, batch.ConfState
	}
	batch.Membership = a.Membership
	return batch, changes
}

// normal fills the command of a normal entry. An entry without data is a leader's first of its term.
func (a *Core) normal(c *proto.Command, e *raftpb.Entry, waiter *raftcore.Propose) {
	if len(e.Data) == 0 {
		return
	}
	var r *etcdserverpb.InternalRaftRequest
	if waiter != nil {
		r, c.Answer = waiter.Request, waiter.Answer
		c.Reserved = waiter.Reserved
	} else {
		var err error
		r, err = logentry.DecodeCommitted(e.Data)
		actors.Must(err == nil, "entry %d cannot be decoded: %v", e.GetIndex(), err)
	}
	if r == nil {
		if change, ok := v2request.ChangeOf(e); ok {
			a.v2Keys.Apply(change)
		}
		return // it concerns only the v2 store
	}
	if r.GetID() == 0 && r.GetHeader() == nil {
		actors.Must(false, "entry %d has no request id", e.GetIndex())
	}
	next, writes, mine := a.internal(r, c.Index)
	if mine {
		a.Membership = next
		c.Writes = writes
		c.Answered = &proto.Result{}
		if r.ClusterMemberAttrSet != nil && waiter != nil {
			c.Refused = a.join()
		}
		return
	}
	if !logentry.HasApplicable(r) {
		actors.Must(false, "entry %d has no content", e.GetIndex())
	}
	c.Request = r
}

// join is called for this member's own attributes: it has caught up and is about to serve. The entry takes effect in
// any case, but an error stops the start.
func (a *Core) join() error {
	if !a.Served && a.v2Keys.Any() {
		return recovery.V2KeysError(a.v2Keys.Paths())
	}
	a.Served = true
	return nil
}

// internal executes the requests that change the membership and the versions. mine is false for all others. The order
// of the tests is etcd's; they come before all others.
func (a *Core) internal(r *etcdserverpb.InternalRaftRequest, index proto.Index) (next *proto.Membership,
	writes []proto.BucketWrite, mine bool) {
	switch {
	case r.ClusterVersionSet != nil:
		next, writes = membership.ApplyClusterVersion(a.Membership, r.ClusterVersionSet, a.Version, index)
	case r.ClusterMemberAttrSet != nil:
		next, writes = membership.ApplyAttributes(a.Membership, r.ClusterMemberAttrSet, index)
	case r.DowngradeInfoSet != nil:
		next, writes = membership.ApplyDowngrade(a.Membership, r.DowngradeInfoSet)
	case r.DowngradeVersionTest != nil:
		next = a.Membership // exists for tests of etcd only, and does nothing
	default:
		return nil, nil, false
	}
	return next, writes, true
}

// confChange fills the command of a conf change and gives what raft is to be told. A change that is refused goes to
// raft without a node, and the entry counts like any other.
func (a *Core) confChange(c *proto.Command, e *raftpb.Entry) *raftcore.ConfChanged {
	var cc raftpb.ConfChange
	err := pb.Unmarshal(e.Data, &cc)
	actors.Must(err == nil, "conf change %d cannot be decoded: %v", e.GetIndex(), err)
	told := &raftcore.ConfChanged{Index: c.Index, Change: &cc, Result: &proto.Result{}}
	ctx, err := membership.ValidateConfChange(a.Membership, &cc, a.LearnersMax)
	if err != nil {
		cc.NodeId = new(uint64(0))
		told.Err, told.Result = err, nil
		return told
	}
	a.Membership, c.Writes = membership.ApplyConfChange(a.Membership, &cc, ctx)
	told.Result.Membership = a.Membership
	return told
}
