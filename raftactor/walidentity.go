package raftactor

import (
	"troupe/proto"
	"troupe/raftactor/internal/recovery"
	"troupe/raftactor/internal/wal"
)

// LogOrigin is the evidence in a WAL of how its member's data was first created.
type LogOrigin = recovery.Origin

// TraceLogOrigin reads the whole WAL of the member self to determine its LogOrigin. It takes no lock, so nobody may be
// writing to the WAL.
func TraceLogOrigin(d Disk, dir string, self proto.MemberID) (LogOrigin, error) {
	return recovery.TraceOrigin(d, dir, self)
}

// LookUpLogMeta returns the member and cluster IDs of the WAL in dir, even if the WAL is corrupt. It returns the zero
// LogMeta if no segment has the IDs. It then also returns an error if a segment could not be read, because that segment
// may have them.
func LookUpLogMeta(d Disk, dir string) (LogMeta, error) { return wal.ReadMeta(d, dir) }

// ReadLogMeta is like LookUpLogMeta, but ignores a read error and returns the zero LogMeta. Do not base a decision on
// its result.
func ReadLogMeta(d Disk, dir string) LogMeta {
	meta, _ := LookUpLogMeta(d, dir)
	return meta
}

// LookUpLastLogWriter returns the member and cluster IDs of the WAL that was last synced in dir, even if the WAL's
// segments are gone. It returns the zero LogMeta if dir has no valid SyncPointFile.
func LookUpLastLogWriter(d Disk, dir string) (LogMeta, error) { return wal.LastWriter(d, dir) }

// LastLogWriter is like LookUpLastLogWriter, but ignores a read error and returns the zero LogMeta. Do not base a
// decision on its result.
func LastLogWriter(d Disk, dir string) LogMeta {
	meta, _ := LookUpLastLogWriter(d, dir)
	return meta
}
