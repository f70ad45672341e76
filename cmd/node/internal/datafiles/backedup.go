package datafiles

import (
	"path/filepath"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/internal/config"
)

// ChainList returns the file in which the continuous backup's actor records the chains that this member has recognized
// as its own cluster's, and may therefore prune. A chain is one unbroken series of base backups and log segments.
func ChainList(cfg *config.Config) snapshotfile.StateFile {
	return snapshotfile.StateFile(filepath.Join(config.DataDir(cfg), "member", "backup-chains"))
}

// Origin reports whether the data directory comes from a bootstrap or from a restore, if this is the first start on it.
// It returns "" on a later start, and for a member that joins a running cluster. A restored directory is recognized by
// a snapshot and a term of 1, because the first election raises the term.
func (f *Files) Origin() continuous.OriginKind {
	switch r := f.Recovered; {
	case f.Founded, !f.Begun() && !f.Plan.Joining:
		return continuous.Empty
	case f.Begun() && r.Start.Index > 0 && r.HardState.GetTerm() == 1:
		return continuous.Restored
	}
	return ""
}
