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

// The file member/founder-id holds the ID that a member without data has offered to a founder, and its peer URLs. It is
// removed before raft starts, so an ID that it holds has never voted.

func initialMemberIDPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "founder-id")
}

func initialMemberIDSuffix(cfg *config.Config) string {
	return " " + strings.Join(config.URLStrings(cfg.AdvertisePeerURLs), ",") + "\n"
}

// InitialMemberID returns the ID that KeepInitialMemberID has written, or 0. A copy of another member's file does not
// count.
func InitialMemberID(cfg *config.Config, d raftactor.Disk) (proto.MemberID, error) {
	content, err := ReadSmall(d, initialMemberIDPath(cfg))
	if text, ours := strings.CutSuffix(string(content), initialMemberIDSuffix(cfg)); ours {
		if id, err := strconv.ParseUint(text, 16, 64); err == nil {
			return proto.MemberID(id), nil
		}
	}
	return 0, err
}

// KeepInitialMemberID makes an ID durable.
func KeepInitialMemberID(cfg *config.Config, d raftactor.Disk, id proto.MemberID) error {
	return WriteSmall(d, initialMemberIDPath(cfg), []byte(id.String()+initialMemberIDSuffix(cfg)))
}

// DropNotes prepares for a restore, which needs an empty directory. The member has neither a database nor a WAL, so
// the files that speak of those are obsolete.
func DropNotes(cfg *config.Config, d raftactor.Disk) error {
	return errors.Join(d.RemoveAll(initialMemberIDPath(cfg)), d.RemoveAll(findings.Path(config.DataDir(cfg))),
		d.RemoveAll(forcedOutPath(cfg)), d.RemoveAll(retentionPath(cfg)), d.RemoveAll(restoredRevisionPath(cfg)))
}

// forgetInitialMemberID runs once the WAL exists. If the WAL were lost later, the file would bring its ID back.
func forgetInitialMemberID(cfg *config.Config, d raftactor.Disk) error {
	path := initialMemberIDPath(cfg)
	switch err := d.Remove(path); {
	case err == nil:
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case cfg.InitialClusterState != config.StateAuto:
		return nil
	}
	// An earlier process may have removed it and died before this.
	return d.SyncDir(filepath.Dir(path), disk.CreateDir)
}
