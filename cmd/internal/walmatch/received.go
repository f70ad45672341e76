package walmatch

import (
	"math"
	"path/filepath"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/raftactor"
)

// A member whose database is damaged only votes, but it still accepts a leader's snapshot. It cannot install that, so
// the file stays beside the damaged one, and the WAL continues from its index. The two hold all that the member has
// acknowledged, so the old database is obsolete, whatever is wrong with it. The file of an earlier snapshot, or of one
// that raft has not taken, may lie there too. Only that of the WAL's last snapshot record counts.

const receivedSuffix = ".snap.db"

// IsReceived reports whether a path names the database of a leader's snapshot. A stored finding does not speak of that,
// but of the database which it replaces.
func IsReceived(path string) bool { return strings.HasSuffix(path, receivedSuffix) }

// Replacement returns the path of the leader's database that takes the place of one which has failed with cause. It
// returns "" unless that file is sound and the WAL continues it. Its error is that of a failed read.
func (d Dir) Replacement(cause error, inspect func(path string) (raftactor.DatabaseState, error)) (string, error) {
	if !IsDamage(cause) && !proto.IsIOFailure(cause) {
		return "", nil
	}
	names, err := d.Disk.List(d.Snap())
	if err != nil || !slices.ContainsFunc(names, IsReceived) {
		return "", onlyIOFailure(err)
	}
	wal, err := raftactor.InspectLog(d.Disk, d.WALDir(), math.MaxUint64) // which keeps the fewest entries in memory
	if err != nil || !slices.Contains(names, ReceivedDatabase(wal)) {
		return "", onlyIOFailure(err)
	}
	path := filepath.Join(d.Snap(), ReceivedDatabase(wal))
	db, err := inspect(path)
	if err == nil {
		wal, err = raftactor.InspectLog(d.Disk, d.WALDir(), db.Index)
	}
	if err != nil || Match(wal, db) != nil {
		return "", onlyIOFailure(err)
	}
	return path, nil
}
