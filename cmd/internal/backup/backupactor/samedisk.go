package backupactor

import (
	"context"
	"fmt"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto/backuphealth"
)

// SameDisk is a directory store that may share a file system with the member, as happens when its own is not mounted.
// It then refuses objects before the member runs out of space.
type SameDisk struct {
	objectstore.Store
	// Dir is the store's directory.
	Dir    string
	Member snapshotfile.MemberDisks
}

// Create implements objectstore.Store.
func (s SameDisk) Create(ctx context.Context, name string, data []byte) error {
	if full := s.Member.CheckSpace(s.Dir, int64(len(data))); full != nil {
		// A member that starts probes the store with a name that is taken. It must get on, so that it can prune.
		if _, err := s.Read(ctx, name, 0); err == nil {
			return fmt.Errorf("%s: %w", name, objectstore.ErrExists)
		}
		return withCause(backuphealth.Disk, full)
	}
	return s.Store.Create(ctx, name, data)
}
