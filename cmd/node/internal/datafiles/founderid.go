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

func founderIDPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "founder-id")
}

func founderIDSuffix(cfg *config.Config) string {
	return " " + strings.Join(config.URLStrings(cfg.AdvertisePeerURLs), ",") + "\n"
}

// FounderID returns the ID that KeepFounderID has written, or 0. A copy of another member's file does not count.
func FounderID(cfg *config.Config, d raftactor.Disk) (proto.MemberID, error) {
	content, err := ReadSmall(d, founderIDPath(cfg))
	if text, ours := strings.CutSuffix(string(content), founderIDSuffix(cfg)); ours {
		if id, err := strconv.ParseUint(text, 16, 64); err == nil {
			return proto.MemberID(id), nil
		}
	}
	return 0, err
}

// KeepFounderID makes an ID durable.
func KeepFounderID(cfg *config.Config, d raftactor.Disk, id proto.MemberID) error {
	return WriteSmall(d, founderIDPath(cfg), []byte(id.String()+founderIDSuffix(cfg)))
}

// DropNotes prepares for a restore, which needs an empty directory. The member has neither a database nor a WAL, so
// the files that speak of those are obsolete.
func DropNotes(cfg *config.Config, d raftactor.Disk) error {
	return errors.Join(d.RemoveAll(founderIDPath(cfg)), d.RemoveAll(findings.Path(config.DataDir(cfg))),
		d.RemoveAll(forcedOutPath(cfg)), d.RemoveAll(retentionPath(cfg)), d.RemoveAll(restoredRevisionPath(cfg)))
}

// forgetFounderID runs once the WAL exists. If the WAL were lost later, the file would bring its ID back.
func forgetFounderID(cfg *config.Config, d raftactor.Disk) error {
	path := founderIDPath(cfg)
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
