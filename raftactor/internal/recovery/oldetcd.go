package recovery

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/proto/etcdversion"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/wal"
)

// ErrOldEtcd is wrapped by the errors for a data directory in which etcd 3.5 or older keeps some data only in its v2
// store.
var ErrOldEtcd = errors.New("cannot take over from etcd 3.5 or older")

var (
	errV2Keys    = fmt.Errorf("%w: the v2 store holds keys", ErrOldEtcd)
	errV2Members = fmt.Errorf("%w: the database lists other members than the v2 store", ErrOldEtcd)
)

const oldEtcdAdvice = "Or run `troupectl snapshot save FILE` against it, and restore that backup, which has no " +
	"v2 keys, into new directories with `troupectl snapshot restore FILE`. The data is sound; keep it"

// CheckOldEtcd returns an error for a data directory of etcd 3.5 or older from which troupe would lose v2 keys or read
// other members than etcd does. Those versions of etcd rebuild a v2 store from the last .snap file and the WAL, and
// take their members from that store. troupe reads only the database, and its own snapshots would replace that .snap
// file. v2 keys cause no error if troupe has served from the directory since they were written (see V2Keys).
func CheckOldEtcd(d disk.Disk, snapDir string, r *wal.Recovered, db membership.DatabaseState) error {
	v2, err := FindV2Keys(d, snapDir, r, db)
	if err != nil {
		return err
	}
	if v2.blocking.Any() {
		return V2KeysError(v2.blocking.Paths())
	}
	members := v2.members
	if members == nil {
		return nil // the old etcd could not use a v2 store either, so only the database counts
	}
	compare := func(learnersMax int) error {
		return compareMembers(membersAtCommit(members, r.Start.Index, r, db.Index, learnersMax),
			membersAtCommit(db.Membership, db.Index, r, db.Index, learnersMax))
	}
	if compare(math.MaxInt) == nil { // the log does not record whether etcd rejected a second learner
		return nil
	}
	return compare(1)
}

// CheckOldSnapshot makes the checks of CheckOldEtcd on a snapshot from a leader. db is the membership in the
// snapshot's database.
func CheckOldSnapshot(snapshot *raftpb.Snapshot, db *proto.Membership) error {
	if !usesV2Store(db) {
		return nil
	}
	members, keys, err := membership.DecodeV2Store(snapshot.GetData())
	if err != nil {
		return err
	}
	if len(keys) > 0 {
		first := slices.MinFunc(keys, func(a, b membership.V2File) int { return strings.Compare(a.Path, b.Path) })
		return V2KeysError([]string{first.Path})
	}
	return compareMembers(members, db)
}

func usesV2Store(m *proto.Membership) bool {
	version, known := etcdversion.Parse(m.ClusterVersion)
	return known && !etcdversion.V35.Less(version)
}

// compareMembers returns an error unless the v2 store and the database list the same members, with the same roles and
// peer URLs. The URLs of a sole member are not compared, because nobody dials them.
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

// V2KeysError returns the error for a cluster that troupe cannot take over because it has the given v2 keys. keys
// must not be empty.
func V2KeysError(keys []string) error {
	return fmt.Errorf("%w, such as %q, and troupe has no v2 API. Start the old etcd on this directory, copy the keys "+
		"that you need, delete them all with recursive=true, even expired ones, and turn --enable-v2 off. %s",
		errV2Keys, strings.TrimPrefix(slices.Min(keys), "/1"), oldEtcdAdvice)
}

// membersAtCommit returns the membership that results from m and the committed conf changes in r. It skips invalid
// changes, and the entries up to the index after. All entries up to the index applied count as committed, because
// etcd's commit index can be behind its database.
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
