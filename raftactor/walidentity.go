package raftactor

import "troupe/raftactor/internal/wal"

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
