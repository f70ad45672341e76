package hashcheck

import (
	"slices"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// wholeCluster is the member ID of an alarm that cannot name the corrupt member.
const wholeCluster proto.MemberID = 0

// memberHashes is the hashes of the members at one revision. Its methods are pure.
type memberHashes struct {
	self proto.MemberID
	// hashes has an entry for this member and for each peer that answered.
	hashes map[proto.MemberID]peerapi.Hash
	// members is the size of the cluster, learners included.
	members int
}

// groups returns the members by their hash. It leaves out hashes that cover another range of revisions than this
// member's, because those differ between healthy members.
func (s memberHashes) groups() map[uint32][]proto.MemberID {
	own, groups := s.hashes[s.self], make(map[uint32][]proto.MemberID)
	for id, h := range s.hashes {
		if h.Revision == own.Revision && h.Compacted == own.Compacted {
			groups[h.Sum] = append(groups[h.Sum], id)
		}
	}
	return groups
}

// agreeing counts the members that have this member's hash, itself included.
func (s memberHashes) agreeing() int { return len(s.groups()[s.hashes[s.self].Sum]) }

// peersCompared counts the peers whose hash could be compared with this member's.
func (s memberHashes) peersCompared() int {
	count := 0
	for _, members := range s.groups() {
		count += len(members)
	}
	return max(0, count-1)
}

// outliers returns, in order, the members whose hash differs from that of a majority of the cluster. Without a majority
// it returns those that differ from this member. An alarm names them as etcd's does, although they may be right.
func (s memberHashes) outliers() (ids []proto.MemberID, majority bool) {
	groups, reference := s.groups(), s.hashes[s.self].Sum
	for sum, members := range groups {
		if len(members) > s.members/2 {
			reference, majority = sum, true
		}
	}
	for sum, members := range groups {
		if sum != reference {
			ids = append(ids, members...)
		}
	}
	slices.Sort(ids)
	return ids, majority
}

// initialSuspects returns this member if it differs from a peer and no majority agrees with it.
func (s memberHashes) initialSuspects() []proto.MemberID {
	if len(s.groups()) > 1 && s.agreeing() <= s.members/2 {
		return []proto.MemberID{s.self}
	}
	return nil
}

// periodicSuspects returns the outliers and the peers that are ahead of the cluster. The revisions must come from a
// linearizable read that began after the peers had answered.
func (s memberHashes) periodicSuspects(current, compacted proto.Revision) []proto.MemberID {
	ids, _ := s.outliers()
	for id, h := range s.hashes {
		if h.Current > current || h.Compacted > compacted {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// compactionSuspects returns the outliers, or wholeCluster if hashes differ and none has a majority.
func (s memberHashes) compactionSuspects() []proto.MemberID {
	ids, majority := s.outliers()
	if len(ids) > 0 && !majority {
		return []proto.MemberID{wholeCluster}
	}
	return ids
}
