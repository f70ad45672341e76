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

// bumpedRevisionMax leaves half of all revisions for the writes after a restore.
const bumpedRevisionMax = math.MaxInt64 / 2

// InspectDatabase is InspectSnapshot for a backup or the database of a stopped member.
// evidence is as in BoltOptions.
func InspectDatabase(path, evidence string) (DatabaseInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return DatabaseInfo{}, dbfile.WithFinding(path, err)
	}
	return dbread.InspectDatabase(f, evidence)
}

// CheckedCopy is the copy of a backup that has passed the checks of InspectDatabase. Nobody else may write to it.
type CheckedCopy struct {
	// DatabaseInfo describes what the backup held.
	DatabaseInfo
	// ContentHash is a hash of the state in the backup, or nil if CheckCopy was not asked for it. It is the same for all
	// members' snapshots of that state, however far each has compacted its history.
	ContentHash []byte

	path      string
	condition boltfile.Condition
}

// CheckCopy checks the copy of a backup at path. It walks the file once, for all steps of a restore.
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

// ResetDatabase is CheckCopy followed by Reset. It returns what the backup held.
func ResetDatabase(path string, start SnapshotInfo, members []proto.BucketWrite, bump uint64) (DatabaseInfo, error) {
	db, err := CheckCopy(path, false)
	if err != nil {
		return DatabaseInfo{}, err
	}
	return db.DatabaseInfo, db.Reset(start, members, bump)
}

// Reset makes the copy the database of a new cluster: members replace the old membership, and start is its position in
// the new WAL. A positive bump is added to the revision, which is then marked as compacted. Call it only once.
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

// BumpDatabase does only the bump of ResetDatabase, to a database that nobody has open.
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

// SetRestoreFloor records DatabaseInfo.RestoreFloor in a database that nobody has open. The record is never removed,
// because it means nothing once the revision has passed it.
func SetRestoreFloor(path string, floor proto.Revision) error {
	return boltfile.Rewrite(path, nil, []proto.BucketWrite{{
		Bucket: proto.BucketMeta, Key: schema.MetaRestoreFloor, Value: binary.BigEndian.AppendUint64(nil, uint64(floor)),
	}})
}

// AuthOff returns the write that turns authentication off. The users and roles stay.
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

// ReplaceAuth gives the database at path, which nobody has open, the records of another one's three auth buckets.
func ReplaceAuth(path string, records []proto.BucketWrite) error {
	return boltfile.Rewrite(path, []proto.Bucket{proto.BucketAuth, proto.BucketAuthUsers, proto.BucketAuthRoles}, records)
}

// ZeroFreePages removes the remains of deleted values from a new database that nobody has open. The caller syncs it.
func ZeroFreePages(path string) error { return dbfile.WithFinding(path, boltfile.ZeroFreePages(path)) }

// InspectSnapshot checks a database received from a peer, without changing it.
func InspectSnapshot(path string) (SnapshotInfo, error) { return dbread.InspectSnapshot(path) }

// RemoveLeftovers removes from the directory of the file what a crash has left there: half-received snapshots (tmp*)
// and half-made copies of a defragmentation (db.tmp*).
func RemoveLeftovers(directory string) (removed []string, err error) {
	return backend.RemoveLeftovers(directory)
}
