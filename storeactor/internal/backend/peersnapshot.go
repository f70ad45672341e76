package backend

import (
	"errors"
	"io"

	"troupe/proto"
	"troupe/storeactor/internal/dbread"
)

// PeerSnapshot is the database for a follower: raw bbolt pages, without the checksum that ends a backup. The caller
// closes it.
type PeerSnapshot struct {
	// Info was read in the transaction that is sent.
	Info dbread.SnapshotInfo
	// Size is the length in bytes.
	Size int64

	reader io.Reader
	copied *Snapshot
}

// NewPeerSnapshot takes over a snapshot that was made for a peer. The cluster ID is that of m, which may be nil.
func NewPeerSnapshot(s *Snapshot, m *proto.Membership) *PeerSnapshot {
	if m != nil {
		s.info.Membership.ClusterID = m.ClusterID
	}
	return &PeerSnapshot{Info: s.info, Size: s.size, reader: io.NewSectionReader(s, 0, s.size), copied: s}
}

// Read implements io.Reader. It releases the snapshot at the end, so that nothing is held while the follower checks
// it.
func (s *PeerSnapshot) Read(b []byte) (int, error) {
	n, err := s.reader.Read(b)
	if errors.Is(err, io.EOF) {
		_ = s.Close() // everything has been read
	}
	return n, err
}

// Close releases the snapshot and its slot. It may be called more than once, and during a Read.
func (s *PeerSnapshot) Close() error { return s.copied.Close() }
