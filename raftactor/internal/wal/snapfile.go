package wal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
)

const (
	snapSuffix = ".snap"
	// snapTemporaryPrefix marks unfinished files. etcd also deletes files with this prefix at startup.
	snapTemporaryPrefix = "tmp"
)

// SnapFileName returns the name of the file for a snapshot: term and index, so that names sort by age.
func SnapFileName(term proto.Term, index proto.Index) string {
	return fmt.Sprintf("%016x-%016x%s", uint64(term), uint64(index), snapSuffix)
}

// SaveSnapFile writes a .snap file atomically and durably, replacing one of the same term and index. It may be retried
// after an error for which disk.Full holds.
func SaveSnapFile(d disk.Disk, dir string, s *raftpb.Snapshot) error {
	frame, err := EncodeSnapFile(s)
	if err != nil {
		return err
	}
	meta := s.GetMetadata()
	return WriteSnapFile(d, dir, SnapFileName(proto.Term(meta.GetTerm()), proto.Index(meta.GetIndex())), frame)
}

// EncodeSnapFile returns the content of a .snap file. It is the first half of SaveSnapFile.
func EncodeSnapFile(s *raftpb.Snapshot) ([]byte, error) {
	data, err := protobuf.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode a snapshot: %w", err)
	}
	sum := crc32.Checksum(data, crcTable)
	frame, err := protobuf.Marshal(&proto.SnapFile{Crc: &sum, Data: data})
	if err != nil {
		return nil, fmt.Errorf("encode a snapshot file: %w", err)
	}
	return frame, nil
}

// WriteSnapFile stores the result of EncodeSnapFile. It is the second half of SaveSnapFile.
func WriteSnapFile(d disk.Disk, dir, name string, frame []byte) error {
	temporary := path.Join(dir, snapTemporaryPrefix+"-"+name)
	err := writeSynced(d, temporary, frame)
	if err == nil {
		err = d.Rename(temporary, path.Join(dir, name))
	}
	if err != nil {
		_ = d.RemoveAll(temporary) // what stays is deleted by the next purge
		return fmt.Errorf("write a snapshot file: %w", err)
	}
	return d.SyncDir(dir, disk.SnapDir)
}

func writeSynced(d disk.Disk, name string, data []byte) error {
	file, err := d.Create(name)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	if err == nil {
		err = file.Sync(disk.SnapFile)
	}
	return errors.Join(err, file.Close())
}

// ReadSnapFile reads one snapshot file. ErrSnapshotFileDamaged when its checksum fails or it cannot be decoded.
func ReadSnapFile(d disk.Disk, name string) (*raftpb.Snapshot, error) {
	file, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it is only read
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	if n, err := file.ReadAt(frame, 0); n < len(frame) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	var wire proto.SnapFile
	if err := protobuf.Unmarshal(frame, &wire); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrSnapshotFileDamaged, name, err)
	}
	if len(wire.Data) == 0 || wire.Crc == nil || crc32.Checksum(wire.Data, crcTable) != wire.GetCrc() {
		return nil, fmt.Errorf("%w: %s: the checksum does not match", ErrSnapshotFileDamaged, name)
	}
	s := new(raftpb.Snapshot)
	if err := protobuf.Unmarshal(wire.Data, s); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrSnapshotFileDamaged, name, err)
	}
	return s, nil
}

// ListSnapFiles returns the names of the snapshot files in dir, newest first.
func ListSnapFiles(d disk.Disk, dir string) ([]string, error) {
	names, err := d.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list snapshot files: %w", err)
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		_, _, ok := parseNumberedName(name, snapSuffix)
		return !ok
	})
	slices.Sort(names)
	slices.Reverse(names)
	return names, nil
}

// PurgeSnapFiles deletes all but the newest keep snapshot files, and what an interrupted SaveSnapFile left behind. It
// must not run during SaveSnapFile. The removals are not synced: a file that comes back is deleted by the next purge.
func PurgeSnapFiles(d disk.Disk, dir string, keep int) error {
	names, err := d.List(dir)
	if err != nil {
		return fmt.Errorf("list snapshot files: %w", err)
	}
	var failed error
	for _, name := range names {
		if strings.HasPrefix(name, snapTemporaryPrefix+"-") && strings.HasSuffix(name, snapSuffix) {
			failed = errors.Join(failed, d.Remove(path.Join(dir, name)))
		}
	}
	files, err := ListSnapFiles(d, dir)
	if err != nil {
		return err
	}
	for _, name := range files[min(keep, len(files)):] {
		failed = errors.Join(failed, d.Remove(path.Join(dir, name)))
	}
	return failed
}
