package storeactor

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
)

// bumpedRevisionMax leaves half of all revisions for the writes after a restore.
const bumpedRevisionMax = math.MaxInt64 / 2

// DatabaseInfo describes a database that passed its checks.
type DatabaseInfo struct {
	SnapshotInfo
	// Revision is the revision at which a member would start.
	Revision proto.Revision
	Leases   int
	Alarms   []Alarm
	// TornHeader reports that one of the two meta pages is invalid, as after a crash during a commit.
	TornHeader bool
	// ConfState is the confState record, nil if there is none. It can be another cluster's: Membership is what counts.
	ConfState *raftpb.ConfState
}

// InspectDatabase is InspectSnapshot for a backup or the database of a stopped member.
func InspectDatabase(path string) (DatabaseInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return DatabaseInfo{}, err
	}
	return inspectDatabase(f)
}

// Inspect runs the checks of InspectDatabase on the copy. It must not run concurrently with Close.
func (s *Snapshot) Inspect() (DatabaseInfo, error) {
	s.mu.RLock()
	f, ok := s.scratch.(interface{ Fd() uintptr })
	s.mu.RUnlock()
	if !ok {
		return DatabaseInfo{}, errors.New("the snapshot is not a bbolt file")
	}
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return DatabaseInfo{}, err
	}
	return inspectDatabase(os.NewFile(uintptr(fd), "snapshot"))
}

// inspectDatabase checks f and closes it.
func inspectDatabase(f *os.File) (info DatabaseInfo, err error) {
	err = boltfile.Inspect(f, func(view FileView, tornHeader bool) (err error) {
		info, err = readDatabaseInfo(view)
		info.TornHeader = tornHeader
		return err
	})
	return info, err
}

func readDatabaseInfo(view FileView) (info DatabaseInfo, err error) {
	r := &Restored{View: view}
	if err := errors.Join(r.readMeta(), r.readLeases(), r.readAlarms(), r.readAuthRecords()); err != nil {
		return info, err
	}
	info = DatabaseInfo{Revision: max(r.Scheduled, r.Finished, 1), Leases: len(r.Leases), Alarms: r.Alarms}
	info.ConfState = r.ConfState
	if info.SnapshotInfo, err = readSnapshotInfo(view); err != nil {
		return info, err
	}
	err = r.each(proto.BucketKey, func(key, value []byte) error {
		record, ok := parseKeyRecord(key, value)
		if !ok || record.damaged {
			return errors.New("not a revision of a key")
		}
		info.Revision = max(info.Revision, record.version.Main)
		return nil
	})
	return info, err
}

// ResetDatabase checks the copy of a backup at path and makes it the database of a new cluster: members replace the
// old membership, and start is its position in the new WAL. A positive bump is added to the revision, which is then
// marked as compacted. It returns what the backup held.
func ResetDatabase(path string, start SnapshotInfo, members []proto.BucketWrite, bump uint64) (DatabaseInfo, error) {
	info, err := InspectDatabase(path)
	if err != nil {
		return info, err
	}
	number := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	writes := append([]proto.BucketWrite{
		{Bucket: proto.BucketMeta, Key: metaConsistentIndex, Value: number(uint64(start.Index))},
		{Bucket: proto.BucketMeta, Key: metaTerm, Value: number(uint64(start.Term))},
	}, members...)
	if bump > uint64(max(0, bumpedRevisionMax-info.Revision)) {
		return info, fmt.Errorf("revision %d plus %d exceeds the limit of %d", info.Revision, bump, bumpedRevisionMax)
	}
	if bump > 0 {
		revision := appendVersionKey(nil, proto.Version{Main: info.Revision + proto.Revision(bump)})
		writes = append(writes,
			proto.BucketWrite{Bucket: proto.BucketKey, Key: revision, Value: []byte{}},
			proto.BucketWrite{Bucket: proto.BucketMeta, Key: metaScheduled, Value: revision})
	}
	return info, boltfile.Rewrite(path, []proto.Bucket{proto.BucketMembers, proto.BucketMembersRemoved}, writes)
}

// Put commits one record to the file that r was read from, before Spawn, and renews r's read handle. It is for records
// that the store keeps no state of. After ErrDiskFull nothing has changed.
func (r *Restored) Put(file File, record proto.BucketWrite) error {
	r.View.Release() // a commit that maps the file again waits for all handles
	r.View = nil
	err := commitRecord(file, record)
	view, viewErr := file.View()
	if viewErr != nil {
		return viewErr
	}
	r.View, r.Sizes = view, file.Sizes()
	return err
}

func commitRecord(file File, record proto.BucketWrite) error {
	w, err := file.Begin()
	if err != nil {
		return err
	}
	if err := w.Put(record.Bucket, record.Key, record.Value); err != nil {
		w.Rollback()
		return err
	}
	_, err = w.Commit()
	return err
}
