package datafiles

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// With --initial-cluster-state=auto, a member without data chooses its own ID, and offers it to the peer that
// bootstraps the cluster. The file member/founder-id stores that ID, followed by the member's peer URLs. The file is
// removed before raft starts, so an ID that is found in it has never voted.

func initialMemberIDPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "founder-id")
}

func initialMemberIDSuffix(cfg *config.Config) string {
	return " " + strings.Join(config.URLStrings(cfg.AdvertisePeerURLs), ",") + "\n"
}

// InitialMemberID returns the ID that KeepInitialMemberID has stored, or 0 if there is none. It ignores a file with
// other peer URLs than this member's, because that file was copied from another member.
func InitialMemberID(cfg *config.Config, d raftactor.Disk) (proto.MemberID, error) {
	content, err := ReadSmall(d, initialMemberIDPath(cfg))
	if text, ours := strings.CutSuffix(string(content), initialMemberIDSuffix(cfg)); ours {
		if id, err := strconv.ParseUint(text, 16, 64); err == nil {
			return proto.MemberID(id), nil
		}
	}
	return 0, err
}

// KeepInitialMemberID durably stores the ID that this member offers for a bootstrap.
func KeepInitialMemberID(cfg *config.Config, d raftactor.Disk, id proto.MemberID) error {
	return WriteSmall(d, initialMemberIDPath(cfg), []byte(id.String()+initialMemberIDSuffix(cfg)))
}

// DropNotes deletes small state files, such as member/findings and member/forced-out, from the data directory, because
// a restore needs an empty directory. It is for a member that has neither a database nor a WAL. The small files
// describe those two, so they are obsolete.
func DropNotes(cfg *config.Config, d raftactor.Disk) error {
	return errors.Join(d.RemoveAll(initialMemberIDPath(cfg)), d.RemoveAll(findings.Path(config.DataDir(cfg))),
		d.RemoveAll(forcedOutPath(cfg)), d.RemoveAll(retentionPath(cfg)), d.RemoveAll(restoredRevisionPath(cfg)))
}

// forgetInitialMemberID deletes member/founder-id, and is called once the WAL exists. If the file stayed and the WAL
// were lost later, the member would start empty under an ID that may already have voted.
func forgetInitialMemberID(cfg *config.Config, d raftactor.Disk) error {
	path := initialMemberIDPath(cfg)
	switch err := d.Remove(path); {
	case err == nil:
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case cfg.InitialClusterState != config.StateAuto:
		return nil
	}
	// Sync even if the file was already gone: an earlier process may have removed it and crashed before the sync.
	return d.SyncDir(filepath.Dir(path), disk.CreateDir)
}
