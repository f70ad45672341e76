// Package snapshotfile writes, verifies and restores backups in etcd's format: a bbolt database followed by its
// SHA-256. Files are streamed, and never held in memory. A file gets its final name only after it is complete and
// synced.
package snapshotfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

const (
	// The size of every database is a multiple of sectorBytes. So the remainder of a file's size shows whether a checksum
	// follows the database.
	sectorBytes = 512
	bufferBytes = 1 << 20
)

// ErrNoChecksum means that a file does not end with a checksum.
var ErrNoChecksum = errors.New("the file does not end with a checksum: it is truncated, or not a snapshot")

// Progress is a callback that receives how many bytes of a pass over a file are done. It may be nil.
type Progress func(done, total int64)

// Info describes a backup.
type Info struct {
	Bytes int64 `json:"bytes"`
	// SHA256 is the checksum of the database; empty if it was not checked.
	SHA256         string   `json:"sha256,omitempty"`
	Revision       int64    `json:"revision"`
	Leases         int      `json:"leases"`
	AuthEnabled    bool     `json:"auth_enabled"`
	ClusterVersion string   `json:"cluster_version"`
	Alarms         []string `json:"alarms,omitempty"`
	// Members are the member IDs of the cluster that the backup is from. They identify that cluster, because a database
	// does not contain the cluster ID.
	Members []proto.MemberID `json:"-"`
}

func (i *Info) describe(db storeactor.DatabaseInfo) {
	i.Revision, i.Leases = int64(db.Revision), db.Leases
	i.AuthEnabled, i.ClusterVersion = db.AuthEnabled, db.Membership.ClusterVersion
	for _, m := range db.Membership.Members {
		i.Members = append(i.Members, m.ID)
	}
	for _, alarm := range db.Alarms {
		i.Alarms = append(i.Alarms, alarm.Type.String())
	}
}

// SharesMember reports whether one of the members has an ID from the backup's cluster.
func (i *Info) SharesMember(members []proto.Member) bool {
	return slices.ContainsFunc(members, func(m proto.Member) bool { return slices.Contains(i.Members, m.ID) })
}

// Verify checks the checksum, the page structure and the records of a backup.
func Verify(ctx context.Context, path string, skipHash bool, progress Progress) (Info, error) {
	info, err := extract(ctx, io.Discard, path, skipHash, progress)
	if err != nil {
		return info, err
	}
	db, err := storeactor.InspectDatabase(path, "")
	if err != nil {
		return info, err
	}
	info.describe(db)
	return info, nil
}

// VerifyChecksum checks only the checksum of a backup. Unlike Verify, it does not map the file into memory. A page
// fault on a stalled disk would block the garbage collector, and with it the whole process.
func VerifyChecksum(ctx context.Context, path string, progress Progress) error {
	_, err := extract(ctx, io.Discard, path, false, progress)
	return err
}

func hasChecksum(size int64) bool { return size%sectorBytes == sha256.Size }

// extract copies the database from the backup at path to w, and verifies the checksum unless skipHash is set.
func extract(ctx context.Context, w io.Writer, path string, skipHash bool, progress Progress) (info Info, err error) {
	f, err := disk.ReadOnly().Open(path)
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if f.Lock() != nil {
		return info, errors.New("the file is in use by a running member: stop it, or use `troupectl snapshot save FILE`")
	}
	if info.Bytes, err = f.Size(); err != nil {
		return info, err
	}
	if err := checkUnpacked(f); err != nil {
		return info, err
	}
	size := info.Bytes
	if hasChecksum(size) {
		size -= sha256.Size
	} else if !skipHash {
		return info, ErrNoChecksum
	}
	sum, err := Copy(ctx, w, f, size, progress)
	if err != nil || skipHash {
		return info, err
	}
	stored := make([]byte, sha256.Size)
	if _, err := f.ReadAt(stored, size); err != nil {
		return info, err
	}
	if !bytes.Equal(sum, stored) {
		return info, errors.New("the checksum does not match: the file was altered or truncated")
	}
	info.SHA256 = hex.EncodeToString(sum)
	return info, nil
}

// Copy copies a database of the given size to w. It returns the database's SHA-256, which a backup file has at its end.
func Copy(ctx context.Context, w io.Writer, from io.ReaderAt, size int64, progress Progress) ([]byte, error) {
	sum, buffer := sha256.New(), make([]byte, min(size, bufferBytes))
	for done := int64(0); done < size; {
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		chunk := buffer[:min(bufferBytes, size-done)]
		if n, err := from.ReadAt(chunk, done); n < len(chunk) {
			return nil, fmt.Errorf("read at offset %d: %w", done, err)
		}
		sum.Write(chunk)
		if _, err := w.Write(chunk); err != nil {
			return nil, err
		}
		done += int64(len(chunk))
		if progress != nil {
			progress(done, size)
		}
	}
	return sum.Sum(nil), nil
}
