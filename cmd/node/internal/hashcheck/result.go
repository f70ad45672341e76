package hashcheck

import (
	"slices"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// wholeCluster is the member ID in a CORRUPT alarm when hashes differ but the corrupt member cannot be identified.
const wholeCluster proto.MemberID = 0

// memberHashes is the hashes of the members at one revision. Its methods are pure.
type memberHashes struct {
	self proto.MemberID
	// hashes has an entry for this member and for each peer that has responded.
	hashes map[proto.MemberID]peerapi.Hash
	// members is the size of the cluster, learners included.
	members int
}

// groups groups the members by their hash. It leaves out a member whose hash covers a different range of revisions than
// this member's hash, because such hashes differ even between healthy members.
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

// outliers returns the sorted IDs of the members whose hash differs from the hash of a majority of the cluster. If no
// hash has a majority, it returns the members whose hash differs from this member's, and majority is false. Members
// whose hashes cannot be compared are left out. As in etcd, a CORRUPT alarm normally names the outliers, although their
// data may be the correct data.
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

// periodicSuspects returns the members whose hash differs (see outliers), and the peers that report a higher revision
// or compaction revision than the cluster has. The arguments must come from a linearizable read that began after the
// peers responded, so that no healthy peer can be ahead of them.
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
