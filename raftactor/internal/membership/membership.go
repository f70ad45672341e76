package membership

import (
	"cmp"
	"encoding/json"
	"slices"

	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/proto/etcdversion"
	"troupe/raftactor/internal/rafterr"
)

// The pure functions of the membership. Each takes the membership in force and gives the next one, which is a new
// value, and the bucket writes that make the file say the same. They run at apply, on every member, and must give the
// same result on all: etcd 3.7's.

// Keys and values of etcd's buckets that are no ids.
var (
	clusterVersionKey = []byte("clusterVersion")
	downgradeKey      = []byte("downgrade")
	removedValue      = []byte("removed")
)

// MemberContext is the context of a conf change that adds, promotes or updates a member: the member as in the members
// bucket, and whether an addition is a promotion.
type MemberContext struct {
	proto.Member
	IsPromote bool `json:"isPromote,omitempty"`
}

// downgradeInfo is the value of the downgrade key.
type downgradeInfo struct {
	TargetVersion string `json:"target-version"`
	Enabled       bool   `json:"enabled"`
}

// confStateRecord is a conf state as in the meta bucket: the fields of raftpb.ConfState under their proto names.
type confStateRecord struct {
	Voters         []uint64 `json:"voters,omitempty"`
	Learners       []uint64 `json:"learners,omitempty"`
	VotersOutgoing []uint64 `json:"voters_outgoing,omitempty"`
	LearnersNext   []uint64 `json:"learners_next,omitempty"`
	AutoLeave      bool     `json:"auto_leave"`
}

func encodeJSON[T proto.Member | proto.StoredMember | MemberContext | downgradeInfo | confStateRecord | v2Node |
	v2RaftAttributes | v2Attributes](record *T) []byte {
	data, err := json.Marshal(record)
	actors.Must(err == nil, "a %T cannot be encoded: %v", record, err)
	return data
}

// memberKey is the key of a member in the buckets members and members_removed.
func memberKey(id proto.MemberID) []byte { return []byte(id.String()) }

// EncodeMember gives the member as in the members bucket.
func EncodeMember(m *proto.Member) []byte { return encodeJSON(m) }

// ConfStateOf gives raft's view of a membership: who votes and who learns, sorted by id. It is never joint, as members
// of etcd use simple changes only.
func ConfStateOf(m *proto.Membership) *raftpb.ConfState {
	cs := &raftpb.ConfState{AutoLeave: new(false)}
	if m == nil {
		return cs
	}
	for i := range m.Members {
		id := uint64(m.Members[i].ID)
		if m.Members[i].IsLearner {
			cs.Learners = append(cs.Learners, id)
		} else {
			cs.Voters = append(cs.Voters, id)
		}
	}
	slices.Sort(cs.Voters)
	slices.Sort(cs.Learners)
	return cs
}

// EncodeConfState gives a conf state as in the meta bucket.
func EncodeConfState(cs *raftpb.ConfState) []byte {
	return encodeJSON(&confStateRecord{cs.Voters, cs.Learners, cs.VotersOutgoing, cs.LearnersNext, cs.GetAutoLeave()})
}

// Clone copies the membership, so that the copy's lists can be changed. Members share their URL lists, which nobody
// writes to.
func Clone(m *proto.Membership) *proto.Membership {
	next := *m
	next.Members = slices.Clone(m.Members)
	next.Removed = slices.Clone(m.Removed)
	return &next
}

// IsRemoved reports whether the id may never come back.
func IsRemoved(m *proto.Membership, id proto.MemberID) bool { return slices.Contains(m.Removed, id) }

// Learners is the number of members without a vote.
func Learners(m *proto.Membership) int {
	n := 0
	for i := range m.Members {
		if m.Members[i].IsLearner {
			n++
		}
	}
	return n
}

// peerURLTaken reports whether a member other than id has one of the URLs.
func peerURLTaken(m *proto.Membership, urls []string, id proto.MemberID) bool {
	wanted := func(url string) bool { return slices.Contains(urls, url) }
	return slices.ContainsFunc(m.Members, func(other proto.Member) bool {
		return other.ID != id && slices.ContainsFunc(other.PeerURLs, wanted)
	})
}

// ValidateConfChange checks a conf change against the membership in force, as etcd does at apply. It gives the decoded
// context. An error means that raft gets the change without a node and nothing changes.
func ValidateConfChange(m *proto.Membership, cc *raftpb.ConfChange, learnersMax int) (MemberContext, error) {
	id := proto.MemberID(cc.GetNodeId())
	if IsRemoved(m, id) {
		return MemberContext{}, rafterr.ErrMemberRemoved
	}
	switch cc.GetType() {
	case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode:
		ctx := decodeContext(cc)
		if ctx.IsPromote {
			return ctx, validatePromotion(m, id)
		}
		return ctx, validateAddition(m, &ctx, learnersMax)
	case raftpb.ConfChangeRemoveNode:
		if m.Member(id) == nil {
			return MemberContext{}, rafterr.ErrMemberNotFound
		}
		return MemberContext{}, nil
	case raftpb.ConfChangeUpdateNode:
		if m.Member(id) == nil {
			return MemberContext{}, rafterr.ErrMemberNotFound
		}
		ctx := decodeContext(cc)
		if peerURLTaken(m, ctx.PeerURLs, id) {
			return ctx, rafterr.ErrPeerURLExists
		}
		return ctx, nil
	}
	actors.Must(false, "conf change of unknown type %d", cc.GetType())
	return MemberContext{}, nil
}

// decodeContext reads the member in a conf change. A context that cannot be read, or names another member than the
// change, stops every member: the proposer has checked it.
func decodeContext(cc *raftpb.ConfChange) MemberContext {
	var ctx MemberContext
	err := json.Unmarshal(cc.GetContext(), &ctx)
	actors.Must(err == nil, "the context of a conf change cannot be decoded: %v", err)
	actors.Must(uint64(ctx.ID) == cc.GetNodeId(), "conf change for node %x holds member %v", cc.GetNodeId(), ctx.ID)
	return ctx
}

func validatePromotion(m *proto.Membership, id proto.MemberID) error {
	member := m.Member(id)
	switch {
	case member == nil:
		return rafterr.ErrMemberNotFound
	case !member.IsLearner:
		return rafterr.ErrMemberNotLearner
	}
	return nil
}

func validateAddition(m *proto.Membership, ctx *MemberContext, learnersMax int) error {
	if etcdversion.Of(m.ClusterVersion) == etcdversion.V35 {
		learnersMax = 1 // etcd 3.5 has no --max-learners, and all members must decide alike
	}
	switch {
	case m.Member(ctx.ID) != nil:
		return rafterr.ErrMemberExists
	case peerURLTaken(m, ctx.PeerURLs, ctx.ID):
		return rafterr.ErrPeerURLExists
	case ctx.IsLearner && Learners(m) >= learnersMax:
		return rafterr.ErrTooManyLearners
	}
	return nil
}

// ApplyConfChange gives the membership after a conf change that ValidateConfChange found good.
func ApplyConfChange(m *proto.Membership, cc *raftpb.ConfChange, ctx MemberContext) (*proto.Membership,
	[]proto.BucketWrite) {
	next, writes := changeMembers(m, cc, ctx)
	return next, append(writes, updatePendingReplacement(next, cc)...)
}

func changeMembers(m *proto.Membership, cc *raftpb.ConfChange, ctx MemberContext) (*proto.Membership,
	[]proto.BucketWrite) {
	next := Clone(m)
	id := proto.MemberID(cc.GetNodeId())
	switch {
	case cc.GetType() == raftpb.ConfChangeRemoveNode:
		next.Members = slices.DeleteFunc(next.Members, func(x proto.Member) bool { return x.ID == id })
		next.Removed = append(next.Removed, id)
		slices.Sort(next.Removed)
		setSettings(next, id, nil)
		return next, append([]proto.BucketWrite{
			{Bucket: proto.BucketMembers, Key: memberKey(id), Delete: true},
			{Bucket: proto.BucketMembersRemoved, Key: memberKey(id), Value: removedValue},
		}, settleSettings(m, next, id)...)
	case cc.GetType() == raftpb.ConfChangeUpdateNode:
		next.Member(id).PeerURLs = ctx.PeerURLs
	case ctx.IsPromote:
		next.Member(id).IsLearner = false
	default:
		at, _ := slices.BinarySearchFunc(next.Members, id, func(x proto.Member, id proto.MemberID) int {
			return cmp.Compare(x.ID, id)
		})
		next.Members = slices.Insert(next.Members, at, ctx.Member)
	}
	return next, []proto.BucketWrite{MemberWrite(next, id)}
}

// MemberWrite returns the write that stores a member in the members bucket.
func MemberWrite(m *proto.Membership, id proto.MemberID) proto.BucketWrite {
	record := proto.StoredMember{Member: *m.Member(id), Settings: m.Settings[id]}
	return proto.BucketWrite{Bucket: proto.BucketMembers, Key: memberKey(id), Value: encodeJSON(&record)}
}

// ApplyAttributes gives the membership after a ClusterMemberAttrSet. The attributes of a removed member are ignored; an
// id that never was a member is a broken log, as every member proposes only its own.
func ApplyAttributes(m *proto.Membership, r *membershippb.ClusterMemberAttrSetRequest,
	index proto.Index) (*proto.Membership, []proto.BucketWrite) {
	id := proto.MemberID(r.GetMember_ID())
	if m.Member(id) == nil {
		actors.Must(IsRemoved(m, id), "attributes of member %v, which never was one; is --max-learners lower than "+
			"the other members had it?", id)
		return m, nil
	}
	next := Clone(m)
	member := next.Member(id)
	member.Name = r.GetMemberAttributes().GetName()
	member.ClientURLs = r.GetMemberAttributes().GetClientUrls()
	revocationWrites := applyPublication(next, id, proto.PublicationOf(r), index)
	otherMembers := settleSettings(m, next, id)
	writes := slices.Concat([]proto.BucketWrite{MemberWrite(next, id)}, otherMembers, revocationWrites)
	// etcd 3.6 publishes text that is not UTF-8, which no response could hold. The record has U+FFFD for each such byte.
	member.Name = string([]rune(member.Name))
	member.ClientURLs = slices.Clone(member.ClientURLs)
	for i, address := range member.ClientURLs {
		member.ClientURLs[i] = string([]rune(address))
	}
	return next, writes
}

// ApplyClusterVersion gives the membership after a ClusterVersionSet. A version above this program's own stops it: it
// would misread what the others may write from now on.
func ApplyClusterVersion(m *proto.Membership, r *membershippb.ClusterVersionSetRequest, own string,
	index proto.Index) (*proto.Membership, []proto.BucketWrite) {
	actors.Must(!VersionLess(own, r.GetVer()), "the cluster version is set to %s, this member is %s", r.GetVer(), own)
	next := Clone(m)
	if m.ClusterVersion != "" && VersionLess(r.GetVer(), m.ClusterVersion) {
		next.Lowered = proto.Lowering{At: index, From: m.ClusterVersion}
	}
	next.ClusterVersion = r.GetVer()
	return next, []proto.BucketWrite{
		{Bucket: proto.BucketCluster, Key: clusterVersionKey, Value: []byte(r.GetVer())},
	}
}

// ApplyDowngrade gives the membership after a DowngradeInfoSet.
func ApplyDowngrade(m *proto.Membership, r *membershippb.DowngradeInfoSetRequest) (*proto.Membership,
	[]proto.BucketWrite) {
	info := downgradeInfo{Enabled: r.GetEnabled()}
	if info.Enabled {
		info.TargetVersion = r.GetVer()
	}
	next := Clone(m)
	next.DowngradeTarget = info.TargetVersion
	return next, []proto.BucketWrite{{Bucket: proto.BucketCluster, Key: downgradeKey, Value: encodeJSON(&info)}}
}

// VersionLess compares two versions by major and minor number only, as compatibility does. A version that cannot be
// read is less than all others.
func VersionLess(a, b string) bool { return etcdversion.Of(a).Less(etcdversion.Of(b)) }

// EncodePromotion gives the context of a promotion.
func EncodePromotion(id proto.MemberID) []byte {
	return encodeJSON(&MemberContext{ID: id, IsPromote: true})
}

// WithLearnerFlag returns an encoded conf change, corrected if it updates a member and misstates whether that is a
// learner. Older etcd members store the flag of an update, which their own requests never set. They would list the
// learner as a voter and ignore its promotion, and so count another quorum than troupe does.
func WithLearnerFlag(m *proto.Membership, data []byte) []byte {
	var change raftpb.ConfChange
	if pb.Unmarshal(data, &change) != nil || change.GetType() != raftpb.ConfChangeUpdateNode {
		return data
	}
	update := decodeContext(&change).Member
	member := m.Member(update.ID)
	if member == nil || member.IsLearner == update.IsLearner {
		return data
	}
	update.IsLearner = member.IsLearner
	change.Context = EncodeMember(&update)
	data, err := pb.Marshal(&change)
	actors.Must(err == nil, "a conf change cannot be encoded: %v", err)
	return data
}

// ConfStateRecord returns the database's copy of the configuration.
func ConfStateRecord(m *proto.Membership) proto.BucketWrite {
	return proto.BucketWrite{Bucket: proto.BucketMeta, Key: []byte("confState"), Value: EncodeConfState(ConfStateOf(m))}
}
