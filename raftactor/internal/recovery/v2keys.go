package recovery

import (
	"path"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/v2request"
	"troupe/raftactor/internal/wal"
)

// V2Keys follows the keys of etcd's v2 store through a member's last snapshot and its WAL.
//
// Keys keep troupe from taking a directory over, because its snapshots would erase them. But what a troupe has served
// must open again, also if that version overlooked keys, or if an etcd leader has written some since. So only the keys
// count that were written while etcd had the directory, and that no troupe has served beside.
type V2Keys struct {
	// Served says that troupe, and not etcd, was the last to serve from the directory.
	Served bool
	// All are the keys that may be left, and blocking those of them that refuse a start.
	All, blocking v2request.Keys

	// members are those of the snapshot's v2 store, or nil if that is unusable.
	members *proto.Membership
}

// FindV2Keys reads the directory of a cluster of version 3.5 or older. Any other has no keys.
func FindV2Keys(d disk.Disk, snapDir string, r *wal.Recovered, db membership.DatabaseState) (*V2Keys, error) {
	v := &V2Keys{}
	if !usesV2Store(db.Membership) {
		return v, nil
	}
	if err := v.readSnapshot(d, snapDir, r); err != nil {
		return nil, err
	}
	for _, change := range r.OmittedV2 {
		if change.Index > uint64(r.Start.Index) {
			v.apply(change, r.Meta.Member, db.Index)
		}
	}
	for _, e := range r.Entries {
		if change, ok := v2request.ChangeOf(e); ok {
			v.apply(change, r.Meta.Member, db.Index)
		}
	}
	return v, nil
}

// readSnapshot passes over a file that is missing or damaged, but not one that could not be read.
func (v *V2Keys) readSnapshot(d disk.Disk, snapDir string, r *wal.Recovered) error {
	if r.Start.Index == 0 {
		v.members = &proto.Membership{}
		return nil
	}
	snapshot, err := wal.ReadSnapFile(d, path.Join(snapDir, wal.SnapFileName(r.Start.Term, r.Start.Index)))
	if proto.IsIOFailure(err) {
		return err
	}
	if err != nil {
		return nil //nolint:nilerr // the old etcd could not use it either
	}
	members, files, err := membership.DecodeV2Store(snapshot.GetData())
	if err == nil && len(members.Members) > 0 {
		v.members = members
	}
	for _, file := range files {
		v.All.Add(file.Path, file.Value, file.Expires)
		v.blocking.Add(file.Path, file.Value, file.Expires)
	}
	v.Served = membership.FollowsTakeover(snapshot.GetData(), r.Meta.Member)
	return nil
}

func (v *V2Keys) apply(c v2request.Change, self proto.MemberID, applied proto.Index) {
	v.All.Apply(c)
	if !v.Served {
		v.blocking.Apply(c)
	}
	switch {
	case c.Start.Member != self:
	case c.Start.By == v2request.OldEtcd:
		v.Served = false
	case c.Index > uint64(applied): // a member serves only after it has applied its announcement
	case c.Start.By == v2request.EarlierTroupe:
		v.Served = true
		v.blocking = v2request.Keys{}
	case c.Start.By == v2request.Troupe:
		v.Served = !v.blocking.Any() // or it has met the keys as it caught up, and has stopped
	}
}
