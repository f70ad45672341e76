package backupactor

import (
	"context"
	"fmt"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto/backuphealth"
)

// SameDisk wraps an object store in a local directory, which may be on the same file system as the member's data. That
// happens, for example, when the backup's own volume is not mounted. If the file system is shared, SameDisk rejects new
// objects before the member runs out of disk space.
type SameDisk struct {
	objectstore.Store
	// Dir is the object store's directory.
	Dir    string
	Member snapshotfile.MemberDisks
}

// Create implements objectstore.Store.
func (s SameDisk) Create(ctx context.Context, name string, data []byte) error {
	if full := s.Member.CheckSpace(s.Dir, int64(len(data))); full != nil {
		// A starting member tests for conditional writes by creating an object that already exists. That test must get
		// ErrExists even on a full disk, or the member would never get as far as pruning, which frees space.
		if _, err := s.Read(ctx, name, 0); err == nil {
			return fmt.Errorf("%s: %w", name, objectstore.ErrExists)
		}
		return withCause(backuphealth.Disk, full)
	}
	return s.Store.Create(ctx, name, data)
}
