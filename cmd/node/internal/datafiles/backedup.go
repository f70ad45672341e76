package datafiles

import (
	"path/filepath"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/internal/config"
)

// ChainList is the file in which the archive actor lists the chains that it has joined.
func ChainList(cfg *config.Config) snapshotfile.StateFile {
	return snapshotfile.StateFile(filepath.Join(config.DataDir(cfg), "member", "backup-chains"))
}

// Origin says how the data directory was made, if this is its first start. A restore leaves a snapshot of term 1, and
// the first election raises the term.
func (f *Files) Origin() continuous.OriginKind {
	switch r := f.Recovered; {
	case f.Founded, !f.Begun() && !f.Plan.Joining:
		return continuous.Empty
	case f.Begun() && r.Start.Index > 0 && r.HardState.GetTerm() == 1:
		return continuous.Restored
	}
	return ""
}
