package walmatch

import (
	"math"
	"path/filepath"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/raftactor"
)

// A member whose database is corrupt stays in raft to vote, and still accepts a snapshot from the leader. The member
// cannot install that snapshot. So the received database stays in a file beside the corrupt database, and the WAL
// continues from the snapshot's index.
//
// Together, the received database and the WAL contain everything that the member has acknowledged. The old database is
// then obsolete, whatever is wrong with it.
//
// The directory may also contain the file of an earlier snapshot, or of a snapshot that raft did not accept. Only the
// file that belongs to the WAL's last snapshot record can replace the database.

const receivedSuffix = ".snap.db"

// IsReceived reports whether path names a database that was received from a leader as a snapshot. A fault that is
// recorded in member/findings never refers to such a file, but only to the database that the file replaces.
func IsReceived(path string) bool { return strings.HasSuffix(path, receivedSuffix) }

// Replacement looks for a database, received from a leader, that can replace the member's unusable database. cause is
// the error of the unusable database, and must be corruption or an I/O failure. Replacement returns the path of the
// received file if that file is intact and the WAL continues from it, and otherwise "". It returns an error only if a
// read fails.
func (d Dir) Replacement(cause error, inspect func(path string) (raftactor.DatabaseState, error)) (string, error) {
	if !IsDamage(cause) && !proto.IsIOFailure(cause) {
		return "", nil
	}
	names, err := d.Disk.List(d.Snap())
	if err != nil || !slices.ContainsFunc(names, IsReceived) {
		return "", onlyIOFailure(err)
	}
	// The applied index MaxUint64 keeps the fewest entries in memory.
	wal, err := raftactor.InspectLog(d.Disk, d.WALDir(), math.MaxUint64)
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
