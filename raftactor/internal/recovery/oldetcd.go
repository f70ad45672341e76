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
	"troupe/raftactor/internal/wal"
)

var (
	errV2Keys    = errors.New("the v2 store holds keys")
	errV2Members = errors.New("the database lists other members than the v2 store")
)

const oldEtcdAdvice = "The directory is sound; keep it. Start the etcd that wrote it, run `etcdctl snapshot save`, " +
	"and restore that backup into new directories with `troupectl snapshot restore`"

// CheckOldEtcd refuses a data directory of etcd 3.5 or older that would open only in part. Those versions rebuild a v2
// store from the last .snap file and the WAL, and take their members from it. troupe reads only the database, and its
// own snapshots would replace that file.
func CheckOldEtcd(d disk.Disk, snapDir string, r *wal.Recovered, db membership.DatabaseState) error {
	version, known := etcdversion.Parse(db.Membership.ClusterVersion)
	if !known || !version.Less(etcdversion.Version{Major: 3, Minor: 6}) {
		return nil
	}
	members, keys, found := v2StoreAtStart(d, snapDir, r.Start)
	if !found {
		return nil // the old etcd cannot use this snapshot either, so the database is all there is
	}
	written := etcdversion.Short(db.Membership.ClusterVersion)
	if keys = v2KeysAfter(keys, r); len(keys) > 0 {
		return fmt.Errorf("%w of etcd %s, such as %q, and troupe has no v2 API. %s. A backup has no v2 keys, so first "+
			"copy those that you need", errV2Keys, written, strings.TrimPrefix(keys[0], "/1"), oldEtcdAdvice)
	}
	var want, got *raftpb.ConfState
	// The log does not say whether a second learner was refused.
	for _, learnersMax := range []int{math.MaxInt, 1} {
		want = confAtCommit(members, r.Start.Index, r, db.Index, learnersMax)
		if got = confAtCommit(db.Membership, db.Index, r, db.Index, learnersMax); SameMembers(want, got) {
			return nil
		}
	}
	return fmt.Errorf("%w, which is what etcd %s goes by: voters %x and learners %x instead of %x and %x. %s",
		errV2Members, written, got.Voters, got.Learners, want.Voters, want.Learners, oldEtcdAdvice)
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

// v2KeysAfter returns the sorted keys that may exist after the WAL's entries. It takes every request for successful.
func v2KeysAfter(keys []string, r *wal.Recovered) []string {
	live := map[string]bool{}
	for _, key := range keys {
		live[key] = true
	}
	for _, e := range r.Entries {
		request, ok := logentry.DecodeV2(e.GetData())
		if !ok || e.GetType() != raftpb.EntryNormal || !strings.HasPrefix(request.Path, "/1/") {
			continue
		}
		switch key := path.Clean(request.Path); request.Method {
		case logentry.V2Put, logentry.V2Post:
			live[key] = true
		case logentry.V2Delete:
			maps.DeleteFunc(live, func(k string, _ bool) bool { return k == key || strings.HasPrefix(k, key+"/") })
		}
	}
	return slices.Sorted(maps.Keys(live))
}

// confAtCommit returns the configuration that results from m and the committed conf changes after an index. applied
// counts as committed, because etcd's commit index can be behind its database.
func confAtCommit(m *proto.Membership, after proto.Index, r *wal.Recovered, applied proto.Index,
	learnersMax int) *raftpb.ConfState {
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
	return membership.ConfStateOf(m)
}
