package recovery

import (
	"path"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/v2request"
	"troupe/raftactor/internal/wal"
)

// V2Keys tracks the keys of etcd's v2 store through a member's last snapshot and its WAL.
//
// v2 keys prevent troupe from taking over a data directory, because troupe's snapshots would erase them. But a
// directory from which troupe has already served must open again. That also holds if that version of troupe
// overlooked the keys, or if an etcd leader has written keys since. So a key blocks the start only if it was written
// while etcd had the directory, and no troupe has served from the directory since.
type V2Keys struct {
	// Served means that troupe, and not etcd, was the last to serve from the directory.
	Served bool
	// All holds the v2 keys that may still exist. blocking holds those of them that prevent a start.
	All, blocking v2request.Keys

	// members is the membership in the snapshot's v2 store, or nil if that store is unusable.
	members *proto.Membership
}

// FindV2Keys returns the v2 keys in the data directory of a cluster with version 3.5 or older. For any other cluster
// it reads nothing, and returns no keys.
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

// readSnapshot loads the members and keys from the last .snap file. It ignores a file that is missing or corrupt, but
// returns the error of a failed read.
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
		v.Served = !v.blocking.Any() // with blocking keys, troupe found them while catching up, and stopped
	}
}
