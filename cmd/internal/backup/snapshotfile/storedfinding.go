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

// checkStoredFinding refuses the copy of a member's database if it holds damage that this member has found. The
// checksums do not show that once another program has written to the file.
func checkStoredFinding(path, copied string) error {
	if walmatch.IsReceived(path) {
		return nil
	}
	snapDir, err := filepath.Abs(filepath.Dir(path))
	if err != nil || filepath.Base(snapDir) != "snap" || filepath.Base(filepath.Dir(snapDir)) != "member" {
		return err
	}
	dataDir := filepath.Dir(filepath.Dir(snapDir))
	// Only the WAL beside the database can show whose that is. The restore may have been given another member's.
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
