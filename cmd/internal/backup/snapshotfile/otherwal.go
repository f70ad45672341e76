package snapshotfile

import (
	"troupe/cmd/internal/walmatch"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

const uncomparedWarning = "the database's own WAL is not beside it or cannot be read, so it may hold later writes, " +
	"and only the terms and member IDs show that the files have one history"

// joinOtherWAL handles a restore of one member's database, at path, with another member's WAL, source. It returns the
// log that brings the database up to the end of that WAL. It returns nil if nothing shows that source belongs to
// another member, because source may then be the member's own --wal-dir.
func joinOtherWAL(path string, db raftactor.DatabaseState, source walmatch.Source) (log *raftactor.Recovered,
	warning string, err error) {
	dir, err := walBeside(path)
	if err != nil {
		return nil, "", err
	}
	if dir == "" && db.Index >= source.WAL.Start.Index ||
		dir != "" && raftactor.ReadLogMeta(disk.ReadOnly(), dir) == source.WAL.Meta {
		return nil, "", nil
	}
	own := ownWAL(dir, db, source.WAL.Meta)
	if own == nil {
		warning = uncomparedWarning
	}
	log, err = walmatch.Join(db, own, source)
	return log, warning, err
}

// ownWAL returns the WAL in dir, which lies beside the database. It returns nil if dir is "", or if the WAL is
// unreadable. It also returns nil for a leftover of an earlier cluster, which is a WAL that contradicts db and has a
// different cluster ID than other.
func ownWAL(dir string, db raftactor.DatabaseState, other raftactor.LogMeta) *raftactor.Recovered {
	if dir == "" {
		return nil
	}
	wal, err := raftactor.InspectLog(disk.ReadOnly(), dir, db.Index)
	if err != nil || wal.Meta.Cluster != other.Cluster && walmatch.Match(wal, db) != nil {
		return nil
	}
	return wal
}
