package storeactor

import (
	"context"
	"io"
)

// PeerSnapshot is a copy of the database for a follower: raw bbolt pages, without the checksum that ends a backup. It
// is read from an unlinked temporary file, so a slow follower costs disk space and nothing else. The caller closes it.
type PeerSnapshot struct {
	// Info was read in the transaction that was copied.
	Info SnapshotInfo
	// Size is the length in bytes.
	Size int64

	reader io.Reader
	copied *Snapshot
}

// Read implements io.Reader.
func (s *PeerSnapshot) Read(b []byte) (int, error) { return s.reader.Read(b) }

// Close releases the disk space and the slot. It may be called more than once, and during a Read.
func (s *PeerSnapshot) Close() error { return s.copied.Close() }

// PeerSnapshot copies the database once it holds everything published before the call. Four may be open at a time,
// regardless of clients' backups. The context covers the copying, not the reading. Errors are those of Snapshot.
func (c *Client) PeerSnapshot(ctx context.Context) (*PeerSnapshot, error) {
	s, err := c.snapshot(ctx, &snapshotFile{forPeer: true})
	if err != nil {
		return nil, err
	}
	if m := c.State().Membership; m != nil {
		s.info.Membership.ClusterID = m.ClusterID
	}
	return &PeerSnapshot{Info: s.info, Size: s.size, reader: io.NewSectionReader(s, 0, s.size), copied: s}, nil
}
