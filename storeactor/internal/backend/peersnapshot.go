package backend

import (
	"errors"
	"io"

	"troupe/proto"
	"troupe/storeactor/internal/dbread"
)

// PeerSnapshot is a copy of the database for a follower: raw bbolt pages, without the checksum that ends a backup.
// The caller must close it.
type PeerSnapshot struct {
	// Info was read in the same transaction as the pages that are sent.
	Info dbread.SnapshotInfo
	// Size is the length in bytes.
	Size int64

	reader io.Reader
	copied *Snapshot
}

// NewPeerSnapshot takes ownership of a snapshot that was made for a peer. If m is not nil, its cluster ID is copied
// into Info.
func NewPeerSnapshot(s *Snapshot, m *proto.Membership) *PeerSnapshot {
	if m != nil {
		s.info.Membership.ClusterID = m.ClusterID
	}
	return &PeerSnapshot{Info: s.info, Size: s.size, reader: io.NewSectionReader(s, 0, s.size), copied: s}
}

// Read implements io.Reader. It closes the snapshot at the end of the data, so that no resources are held while the
// follower checks what it has received.
func (s *PeerSnapshot) Read(b []byte) (int, error) {
	n, err := s.reader.Read(b)
	if errors.Is(err, io.EOF) {
		_ = s.Close() // everything has been read
	}
	return n, err
}

// Close releases the snapshot and its slot. It may be called more than once, and during a Read.
func (s *PeerSnapshot) Close() error { return s.copied.Close() }
