package datafiles

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// The file member/founder-id holds the ID that a member without data has offered to a founder, and its peer URLs. It is
// removed before raft starts, so an ID that it holds has never voted.

// founderIDBytesMax is far more than an ID and the URLs of a member take.
const founderIDBytesMax = 64 << 10

func founderIDPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "founder-id")
}

func founderIDSuffix(cfg *config.Config) string {
	return " " + strings.Join(config.URLStrings(cfg.AdvertisePeerURLs), ",") + "\n"
}

// FounderID returns the ID that KeepFounderID has written, or 0. A copy of another member's file does not count.
func FounderID(cfg *config.Config, d raftactor.Disk) (proto.MemberID, error) {
	file, err := d.Open(founderIDPath(cfg))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	content, err := io.ReadAll(io.NewSectionReader(file, 0, founderIDBytesMax))
	if err := errors.Join(err, file.Close()); err != nil {
		return 0, fmt.Errorf("read %s: %w", founderIDPath(cfg), err)
	}
	if text, ours := strings.CutSuffix(string(content), founderIDSuffix(cfg)); ours {
		if id, err := strconv.ParseUint(text, 16, 64); err == nil {
			return proto.MemberID(id), nil
		}
	}
	return 0, nil
}

// KeepFounderID makes an ID durable.
func KeepFounderID(cfg *config.Config, d raftactor.Disk, id proto.MemberID) error {
	path := founderIDPath(cfg)
	if err := d.MakeDir(filepath.Dir(path)); err != nil {
		return err
	}
	file, err := d.Create(path + ".tmp")
	if err != nil {
		return err
	}
	if _, err = file.WriteAt([]byte(id.String()+founderIDSuffix(cfg)), 0); err == nil {
		err = file.Sync(disk.CreateFile)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := d.Rename(path+".tmp", path); err != nil {
		return err
	}
	return d.SyncDir(filepath.Dir(path), disk.CreateDir)
}

// DropFounderID makes room for a restore, which needs an empty directory.
func DropFounderID(cfg *config.Config, d raftactor.Disk) error {
	return d.RemoveAll(founderIDPath(cfg))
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
