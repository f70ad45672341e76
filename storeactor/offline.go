package storeactor

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"

	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/schema"
)

// bumpedRevisionMax is the highest revision that a revision bump may produce. It leaves half of all possible revisions
// for the writes after a restore.
const bumpedRevisionMax = math.MaxInt64 / 2

// InspectDatabase checks a backup or the database of a stopped member, without changing the file. evidence describes
// corruption that was found earlier in this database, or is "" (see BoltOptions.Evidence).
func InspectDatabase(path, evidence string) (DatabaseInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return DatabaseInfo{}, dbfile.WithFinding(path, err)
	}
	return dbread.InspectDatabase(f, evidence)
}

// CheckedCopy is a private copy of a backup that has passed the checks of InspectDatabase. The file may be changed only
// through Reset.
type CheckedCopy struct {
	// DatabaseInfo describes the backup as it was before Reset.
	DatabaseInfo
	// ContentHash is a hash of the state in the backup, or nil if CheckCopy was called without withHash. Snapshots of the
	// same state have the same hash on all members, however far each member has compacted its history.
	ContentHash []byte

	path      string
	condition boltfile.Condition
}

// CheckCopy checks the copy of a backup at path. If withHash is true, it also computes ContentHash. The later steps of
// a restore reuse the result, so that the file's pages are walked only once.
func CheckCopy(path string, withHash bool) (*CheckedCopy, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, dbfile.WithFinding(path, err)
	}
	db, err := dbread.InspectForRestore(f, withHash)
	if err != nil {
		return nil, err
	}
	return &CheckedCopy{db.DatabaseInfo, db.ContentHash, path, db.Condition}, nil
}

// ResetDatabase calls CheckCopy and then Reset. It returns a description of the backup as it was before the reset.
func ResetDatabase(path string, start SnapshotInfo, members []proto.BucketWrite, bump uint64) (DatabaseInfo, error) {
	db, err := CheckCopy(path, false)
	if err != nil {
		return DatabaseInfo{}, err
	}
	return db.DatabaseInfo, db.Reset(start, members, bump)
}

// Reset turns the copy into the database of a new cluster. It deletes the old membership, applies the writes in
// members, and stores the index and term of start as the database's position in the new WAL. If bump is positive, it is
// added to the revision, and the resulting revision is marked as compacted. Call Reset only once.
func (c *CheckedCopy) Reset(start SnapshotInfo, members []proto.BucketWrite, bump uint64) error {
	number := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	writes := append([]proto.BucketWrite{
		{Bucket: proto.BucketMeta, Key: schema.MetaConsistentIndex, Value: number(uint64(start.Index))},
		{Bucket: proto.BucketMeta, Key: schema.MetaTerm, Value: number(uint64(start.Term))},
	}, members...)
	bumped, err := bumpWrites(c.Revision, bump)
	if err != nil {
		return err
	}
	writes = append(writes, bumped...)
	membership := []proto.Bucket{proto.BucketMembers, proto.BucketMembersRemoved}
	return boltfile.RewriteInspected(c.path, c.condition, membership, writes)
}

// BumpDatabase adds a positive bump to the revision of the database at path, and marks the resulting revision as
// compacted. Unlike ResetDatabase, it changes nothing else. The database must not be open.
func BumpDatabase(path string, bump uint64) error {
	info, err := InspectDatabase(path, "")
	if err != nil {
		return err
	}
	writes, err := bumpWrites(info.Revision, bump)
	if err != nil {
		return err
	}
	return boltfile.Rewrite(path, nil, writes)
}

// SetRestoreFloor stores floor, the lowest revision at which a cluster restored from this database should start
// (DatabaseInfo.RestoreFloor). The database must not be open. The record is never removed, because it has no effect
// once the revision has passed floor.
func SetRestoreFloor(path string, floor proto.Revision) error {
	return boltfile.Rewrite(path, nil, []proto.BucketWrite{{
		Bucket: proto.BucketMeta, Key: schema.MetaRestoreFloor, Value: binary.BigEndian.AppendUint64(nil, uint64(floor)),
	}})
}

// AuthOff returns the write that turns authentication off. That write keeps the users and roles.
func AuthOff() proto.BucketWrite {
	return proto.BucketWrite{Bucket: proto.BucketAuth, Key: schema.AuthEnabledKey, Value: []byte{0}}
}

func bumpWrites(from proto.Revision, bump uint64) ([]proto.BucketWrite, error) {
	if bump > uint64(max(0, bumpedRevisionMax-from)) {
		return nil, fmt.Errorf("revision %d plus %d exceeds the limit of %d", from, bump, bumpedRevisionMax)
	}
	if bump == 0 {
		return nil, nil
	}
	revision := schema.AppendVersionKey(nil, proto.Version{Main: from + proto.Revision(bump)})
	return []proto.BucketWrite{
		{Bucket: proto.BucketKey, Key: revision, Value: []byte{}},
		{Bucket: proto.BucketMeta, Key: schema.MetaScheduled, Value: revision},
	}, nil
}

// ReplaceAuth replaces the content of the three auth buckets of the database at path with records, which are the
// AuthRecords of another database. The database at path must not be open.
func ReplaceAuth(path string, records []proto.BucketWrite) error {
	return boltfile.Rewrite(path, []proto.Bucket{proto.BucketAuth, proto.BucketAuthUsers, proto.BucketAuthRoles}, records)
}

// AddRecords writes records to a database that is not open, and updates the database's checksums.
func AddRecords(path string, records []proto.BucketWrite) error {
	return boltfile.Rewrite(path, nil, records)
}

// ZeroFreePages overwrites the free pages of a newly built database with zeros, so that no deleted values remain in the
// file. The database must not be open. The caller must sync the file afterwards.
func ZeroFreePages(path string) error { return dbfile.WithFinding(path, boltfile.ZeroFreePages(path)) }

// InspectSnapshot checks a database received from a peer, without changing it.
func InspectSnapshot(path string) (SnapshotInfo, error) { return dbread.InspectSnapshot(path) }

// RemoveLeftovers removes the temporary files that a crash has left in the database's directory: partly received
// snapshots (tmp*), and unfinished copies made by a defragmentation (db.tmp*).
func RemoveLeftovers(directory string) (removed []string, err error) {
	return backend.RemoveLeftovers(directory)
}
