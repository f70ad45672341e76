package applycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/recoverycmd"
	"troupe/proto"
)

// backupEnd describes where the continuous backup ends.
type backupEnd struct {
	// Backup is nil if there is no backup, or if neither this machine nor any host can read it.
	*copies.Backup
	// onlyOn is the address of the host that has read the backup, if this machine could not read it.
	onlyOn string
}

// readBackupEnd finds where the continuous backup ends. If this machine cannot read the backup, it tries the hosts of
// the survivors, the members that are left after a lost quorum. That is the usual case for a backup in a directory,
// which only root and the user troupe can read. cluster is the survivors' cluster ID, or 0 if that is unknown.
func (r *run) readBackupEnd(ctx context.Context, cluster proto.ClusterID, survivors []planner.Host) backupEnd {
	if r.dir.BackupURL() == "" {
		return backupEnd{}
	}
	key := r.dir.BackupKey()
	if _, err := os.Stat(key); err != nil {
		key = ""
	}
	backup, failure := recoverycmd.BackupEnd(ctx, r.env, r.dir.BackupURL(), r.dir.BackupCredentials(), key, cluster)
	if failure == nil {
		return backupEnd{Backup: backup}
	}
	for _, h := range survivors {
		backup, err := r.hosts[h.Address].backupEnd(ctx, h.Config.Settings, cluster)
		if err == nil {
			return backupEnd{backup, h.Address}
		}
		failure = errors.Join(failure, fmt.Errorf("on %s: %w", h.Address, err))
	}
	r.warnOnce(fmt.Sprintf("THE CONTINUOUS BACKUP WAS NOT COMPARED, and may have later writes: %v\nIf it can be read "+
		`again, run "troupectl backup list" before you go on. If the backup reaches a higher revision, follow "Restore" `+
		`in docs/apply.md instead`, failure))
	return backupEnd{}
}

// backupEnd lists the continuous backup on the host, with the member's own settings, and returns where the backup ends.
// Listing does not need the backup's secret key.
func (h *host) backupEnd(ctx context.Context, s planner.Settings, cluster proto.ClusterID) (*copies.Backup, error) {
	listed, err := h.call(ctx, nil, "backup_list", s.Text("backup-url"), s.Text("backup-credentials-file"))
	if err != nil {
		return nil, err
	}
	var report struct {
		Latest *struct {
			Chain        string                  `json:"chain"`
			RestorePoint continuous.RestorePoint `json:"moment"`
			LastIndex    proto.Index             `json:"last_index"`
			LastTerm     proto.Term              `json:"last_term"`
		} `json:"latest"`
		LatestError string `json:"latest_error"`
	}
	if err := json.Unmarshal([]byte(listed), &report); err != nil {
		return nil, err
	}
	if report.Latest == nil {
		return nil, fmt.Errorf("the backup has no latest moment: %s", report.LatestError)
	}
	if writer := continuous.ClusterOf(report.Latest.Chain); cluster != 0 && writer != cluster.String() {
		return nil, fmt.Errorf("its latest moment is of cluster %s, but the survivors are of cluster %v", writer, cluster)
	}
	b := &copies.Backup{Revision: report.Latest.RestorePoint.Revision}
	// The host's troupectl may be of release 0.13.0, which reports no last entry.
	b.End.Index, b.End.Term = max(report.Latest.LastIndex, report.Latest.RestorePoint.Index), report.Latest.LastTerm
	return b, nil
}

// restoreInstead returns the error for a recovery in which the continuous backup has later writes than any survivor.
// The error tells the operator how to restore the backup instead.
func (r *run) restoreInstead(b backupEnd) error {
	where := ""
	if b.onlyOn != "" {
		where = fmt.Sprintf("\nThis machine cannot read the backup, but root on %s can. Run the second command there with "+
			"sudo, adding --url and --identity-file for the backup and a copy of its secret key. Then fetch restored.db, and "+
			"delete both files there", b.onlyOn)
	}
	return fmt.Errorf(`the continuous backup reaches revision %d, which is further than the survivors. Restore it `+
		"instead:\n  . %s\n  troupectl backup restore --snapshot-file restored.db\n  troupectl apply --restore restored.db%s",
		b.Revision, r.dir.Variables(), where)
}
