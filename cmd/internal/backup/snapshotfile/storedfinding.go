package snapshotfile

import (
	"fmt"
	"path/filepath"

	"troupe/cmd/internal/findings"
	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// checkStoredFinding returns an error if copied, the copy of the member's database at path, still has corruption that
// the member has recorded in member/findings. The database's checksums are not enough: they stop showing the corruption
// once another program has written to the file.
func checkStoredFinding(path, copied string) error {
	if walmatch.IsReceived(path) {
		return nil
	}
	snapDir, err := filepath.Abs(filepath.Dir(path))
	if err != nil || filepath.Base(snapDir) != "snap" || filepath.Base(filepath.Dir(snapDir)) != "member" {
		return err
	}
	dataDir := filepath.Dir(filepath.Dir(snapDir))
	// Use the WAL beside the database to decide which of the faults recorded in member/findings apply to this database.
	// Only that WAL shows which member the database belongs to. The WAL that was passed to the restore may be another
	// member's.
	stored, _, err := walmatch.Dir{Disk: disk.ReadOnly(), Data: dataDir}.Findings()
	damage, _ := stored.Of(proto.DatabaseDamaged)
	if err != nil || damage.Evidence == "" {
		return err
	}
	if _, err := storeactor.InspectDatabase(copied, damage.Evidence); err != nil {
		return fmt.Errorf("checked against %s: %w", findings.Path(dataDir), err)
	}
	return nil
}
