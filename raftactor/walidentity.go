package raftactor

import "troupe/raftactor/internal/wal"

// ReadLogMeta returns whose WAL a directory holds, also if it is damaged. It returns zero if no segment says so.
func ReadLogMeta(d Disk, dir string) LogMeta { return wal.ReadMeta(d, dir) }
