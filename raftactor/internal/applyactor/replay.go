package applyactor

import (
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/raftcore"
)

// ReplayForRestore turns consecutive entries into batches for the state machine of a database that is about to get new
// members. It still follows the old ones, because a restore compares them with a configuration file. version is this
// program's. apply must return only when its batch is published.
func ReplayForRestore(entries []*raftpb.Entry, m *proto.Membership, version string,
	apply func(*proto.Batch) error) error {
	batch := &proto.Batch{}
	for i, e := range entries {
		command, next, err := ReplayEntry(e, m, version)
		if err != nil {
			return err
		}
		batch.Commands, batch.Membership, m = append(batch.Commands, command), next, next
		batch.Bytes += len(e.GetData())
		if batch.Bytes < limits.CommittedBytesMax && i < len(entries)-1 {
			continue
		}
		if err := apply(batch); err != nil {
			return err
		}
		batch = &proto.Batch{}
	}
	return nil
}

// ReplayEntry is ReplayForRestore for one entry. It returns the entry's command and the membership after it.
func ReplayEntry(e *raftpb.Entry, m *proto.Membership, version string) (proto.Command, *proto.Membership, error) {
	core := Core{Membership: m, Version: version, LearnersMax: math.MaxInt} // the log does not have --max-learners
	command, err := core.replay(e)
	if err != nil {
		return command, m, fmt.Errorf("entry %d cannot be applied: %w", e.GetIndex(), err)
	}
	return command, core.Membership, nil
}

// replay returns the command of one entry. An entry that would stop a member is an error.
func (a *Core) replay(e *raftpb.Entry) (c proto.Command, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%v", reason)
		}
	}()
	c.Index, c.Term = proto.Index(e.GetIndex()), proto.Term(e.GetTerm())
	if e.GetType() == raftpb.EntryConfChange {
		a.confChange(&c, e)
	}
	if e.GetType() != raftpb.EntryNormal {
		return c, nil
	}
	request, err := logentry.DecodeCommitted(slices.Clone(e.GetData())) // the caller may reuse its buffer
	if err != nil {
		return c, err
	}
	set := request.GetClusterMemberAttrSet()
	if set != nil && a.Membership.Member(proto.MemberID(set.GetMember_ID())) == nil {
		return c, nil // a name is not worth a failed restore
	}
	a.normal(&c, e, &raftcore.Propose{Request: request})
	return c, nil
}
