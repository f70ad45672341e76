package storeactor

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
)

// bumpedRevisionMax leaves half of all revisions for the writes after a restore.
const bumpedRevisionMax = math.MaxInt64 / 2

// InspectDatabase is InspectSnapshot for a backup or the database of a stopped member.
func InspectDatabase(path string) (DatabaseInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return DatabaseInfo{}, err
	}
	return inspectDatabase(f)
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

// RemoveLeftovers removes from the directory of the file what a crash has left there: half-received snapshots (tmp*)
// and half-made copies of a defragmentation (db.tmp*). It gives the names removed. Only the process that holds the lock
// of the file may call it.
func RemoveLeftovers(directory string) (removed []string, err error) {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name := entry.Name()
		if entry.IsDir() || !strings.HasPrefix(name, "tmp") && !strings.HasPrefix(name, "db.tmp") {
			continue
		}
		if err := os.Remove(filepath.Join(directory, name)); err != nil {
			return removed, err
		}
		removed = append(removed, name)
	}
	return removed, nil
}
