package recovery

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/proto/etcdversion"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/v2request"
	"troupe/raftactor/internal/wal"
)

// ErrOldEtcd marks data of which etcd 3.5 or older keeps a part only in its v2 store.
var ErrOldEtcd = errors.New("cannot take over from etcd 3.5 or older")

var (
	errV2Keys    = fmt.Errorf("%w: the v2 store holds keys", ErrOldEtcd)
	errV2Members = fmt.Errorf("%w: the database lists other members than the v2 store", ErrOldEtcd)
)

const oldEtcdAdvice = "Or run `etcdctl snapshot save` against it, and restore that backup, which has no v2 keys, " +
	"into new directories with `troupectl snapshot restore`. The data is sound; keep it"

// CheckOldEtcd refuses a data directory of etcd 3.5 or older that would open only in part. Those versions rebuild a v2
// store from the last .snap file and the WAL, and take their members from it. troupe reads only the database, and its
// own snapshots would replace that file.
func CheckOldEtcd(d disk.Disk, snapDir string, r *wal.Recovered, db membership.DatabaseState) error {
	if !usesV2Store(db.Membership) {
		return nil
	}
	members, keys, found := v2StoreAtStart(d, snapDir, r.Start)
	keys = v2KeysAfter(keys, r, takenOverAt(r, db.Index))
	if len(keys) > 0 {
		return V2KeysError(keys)
	}
	if !found {
		return nil // the old etcd cannot use this snapshot either, so the database is all there is
	}
	compare := func(learnersMax int) error {
		return compareMembers(membersAtCommit(members, r.Start.Index, r, db.Index, learnersMax),
			membersAtCommit(db.Membership, db.Index, r, db.Index, learnersMax))
	}
	if compare(math.MaxInt) == nil { // the log does not say whether a second learner was refused
		return nil
	}
	return compare(1)
}

// CheckOldSnapshot is CheckOldEtcd for a leader's snapshot, whose database has the membership db.
func CheckOldSnapshot(snapshot *raftpb.Snapshot, db *proto.Membership) error {
	if !usesV2Store(db) {
		return nil
	}
	members, keys, err := membership.DecodeV2Store(snapshot.GetData())
	if err != nil {
		return err
	}
	if len(keys) > 0 {
		return V2KeysError(keys)
	}
	return compareMembers(members, db)
}

func usesV2Store(m *proto.Membership) bool {
	version, known := etcdversion.Parse(m.ClusterVersion)
	return known && !etcdversion.V35.Less(version)
}

// compareMembers requires a v2 store with the database's members. Nobody dials a sole member's URLs.
func compareMembers(v2, db *proto.Membership) error {
	describe := func(m *proto.Member) string {
		switch {
		case m == nil:
			return "absent"
		case m.IsLearner:
			return "a learner at " + strings.Join(m.PeerURLs, ",")
		case len(db.Members) == 1:
			return "a voter"
		}
		return "a voter at " + strings.Join(m.PeerURLs, ",")
	}
	for _, m := range slices.Concat(db.Members, v2.Members) {
		inDatabase, inV2 := describe(db.Member(m.ID)), describe(v2.Member(m.ID))
		if inDatabase != inV2 {
			return fmt.Errorf("%w: %s is %s instead of %s. Run etcd 3.5.30 or later on all members, and if that does not "+
				"repair it, remove that member and add it again. %s", errV2Members, m.ID, inDatabase, inV2, oldEtcdAdvice)
		}
	}
	return nil
}

// V2KeysError is the refusal of a cluster that has these v2 keys, of which there must be one.
func V2KeysError(keys []string) error {
	return fmt.Errorf("%w, such as %q, and troupe has no v2 API. Start the old etcd on this directory, copy the keys "+
		"that you need, delete them all with recursive=true, even expired ones, and turn --enable-v2 off. %s",
		errV2Keys, strings.TrimPrefix(slices.Min(keys), "/1"), oldEtcdAdvice)
}

func v2StoreAtStart(d disk.Disk, snapDir string, start wal.SnapshotRecord) (m *proto.Membership, keys []string,
	found bool) {
	if start.Index == 0 {
		return &proto.Membership{}, nil, true
	}
	snapshot, err := wal.ReadSnapFile(d, path.Join(snapDir, wal.SnapFileName(start.Term, start.Index)))
	if err == nil {
		m, keys, err = membership.DecodeV2Store(snapshot.GetData())
	}
	return m, keys, err == nil && len(m.Members) > 0
}

// takenOverAt returns the applied entry with which the member last announced its start, if it ran troupe then. etcd 3.5
// announces itself with a v2 request.
func takenOverAt(r *wal.Recovered, applied proto.Index) *raftpb.Entry {
	for _, e := range slices.Backward(r.Entries) {
		if e.GetType() != raftpb.EntryNormal || e.GetIndex() > uint64(applied) || len(e.GetData()) == 0 {
			continue
		}
		request, _ := logentry.DecodeCommitted(e.GetData()) // what does not decode announces nobody
		set := request.GetClusterMemberAttrSet()
		if set == nil || set.GetMember_ID() != uint64(r.Meta.Member) {
			continue
		}
		if _, isV2 := v2request.Decode(e.GetData()); isV2 {
			return nil
		}
		return e
	}
	return nil
}

// v2KeysAfter returns the sorted keys that may exist after the WAL's entries. Before the entry takenOver, conditional
// deletions count too. Version 0.4 takes over by that rule, and what it has served must start again.
func v2KeysAfter(keys []string, r *wal.Recovered, takenOver *raftpb.Entry) []string {
	live := v2request.Keys{}
	for _, key := range keys {
		live[key] = true
	}
	for _, change := range r.OmittedV2 {
		if change.Index > uint64(r.Start.Index) {
			live.Apply(change)
		}
	}
	for _, e := range r.Entries {
		request, isV2 := v2request.Decode(e.GetData())
		if isV2 && request.Method == v2request.Delete && request.Conditional && e.GetIndex() < takenOver.GetIndex() {
			delete(live, path.Clean(request.Path))
		}
		if change, ok := v2request.ChangeOf(e); ok {
			live.Apply(change)
		}
	}
	return slices.Sorted(maps.Keys(live))
}

// membersAtCommit returns the membership that results from m and the committed conf changes after an index. applied
// counts as committed, because etcd's commit index can be behind its database.
func membersAtCommit(m *proto.Membership, after proto.Index, r *wal.Recovered, applied proto.Index,
	learnersMax int) *proto.Membership {
	commit := max(r.HardState.GetCommit(), uint64(applied))
	for _, e := range slices.Concat(r.OmittedChanges, r.Entries) {
		var change raftpb.ConfChange
		if !logentry.IsConfChange(e) || e.GetIndex() <= uint64(after) || e.GetIndex() > commit ||
			pb.Unmarshal(e.GetData(), &change) != nil {
			continue
		}
		if member, err := membership.ValidateConfChange(m, &change, learnersMax); err == nil {
			m, _ = membership.ApplyConfChange(m, &change, member)
		}
	}
	return m
}
