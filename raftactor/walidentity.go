package raftactor

import (
	"troupe/proto"
	"troupe/raftactor/internal/recovery"
	"troupe/raftactor/internal/wal"
)

// LogOrigin is what a WAL shows about where its member's files come from.
type LogOrigin = recovery.Origin

// TraceLogOrigin reads the whole WAL of the member self. It takes no lock, and nobody may be writing to the WAL.
func TraceLogOrigin(d Disk, dir string, self proto.MemberID) (LogOrigin, error) {
	return recovery.TraceOrigin(d, dir, self)
}

// LookUpLogMeta returns whose WAL a directory holds, also if it is damaged. It returns zero if no segment says so, and
// an error if one that could not be read may.
func LookUpLogMeta(d Disk, dir string) (LogMeta, error) { return wal.ReadMeta(d, dir) }

// ReadLogMeta is LookUpLogMeta for a caller that decides nothing by it: it returns zero after a failed read, too.
func ReadLogMeta(d Disk, dir string) LogMeta {
	meta, _ := LookUpLogMeta(d, dir)
	return meta
}

// LookUpLastLogWriter returns whose WAL was last synced in dir, even if its segments are gone, or zero.
func LookUpLastLogWriter(d Disk, dir string) (LogMeta, error) { return wal.LastWriter(d, dir) }

// LastLogWriter is LookUpLastLogWriter for a caller that decides nothing by it: it returns zero after a failed read.
func LastLogWriter(d Disk, dir string) LogMeta {
	meta, _ := LookUpLastLogWriter(d, dir)
	return meta
}
