package snapshot

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"troupe/cmd/internal/shellword"
)

// HasContinuousBackup reports whether the member of a data directory has run with a continuous backup.
func HasContinuousBackup(dataDir string) bool {
	for _, name := range []string{"backup-chains", "backup-origin"} {
		if _, err := os.Stat(filepath.Join(dataDir, "member", name)); err == nil {
			return true
		}
	}
	return false
}

// warnOfBackup warns if database, the file being restored, belongs to a member that has a continuous backup, because
// that backup may hold later writes. --force-new-cluster rejects data that is behind its backup, but a restored cluster
// has a new ID, and starts without that check.
func warnOfBackup(w io.Writer, database string) {
	if dataDir := filepath.Join(database, "../../.."); HasContinuousBackup(dataDir) {
		fmt.Fprintf(w, "Warning: this member has a continuous backup, which may hold later writes. Unless you have "+
			"ranked it, run `troupectl data verify %s --url BACKUP_URL` before you start the result\n",
			shellword.Quote(dataDir))
	}
}
