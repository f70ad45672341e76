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

// ReplayForRestore converts consecutive entries into batches and passes each to apply. It is for a restore, after which
// the database gets new members. It still applies the old cluster's membership changes, because a restore compares the
// old members with a configuration file. version is the version of this program. apply must return only after its batch
// has been applied and published.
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
	// The log does not record --max-learners, so allow any number of learners.
	core := Core{Membership: m, Version: version, LearnersMax: math.MaxInt}
	command, err := core.replay(e)
	if err != nil {
		return command, m, fmt.Errorf("entry %d cannot be applied: %w", e.GetIndex(), err)
	}
	return command, core.Membership, nil
}

// replay returns the command for one entry. If the entry would make a running member panic, replay returns an error.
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
		return c, nil // the attributes of an unknown member must not fail a restore
	}
	a.normal(&c, e, &raftcore.Propose{Request: request})
	return c, nil
}
