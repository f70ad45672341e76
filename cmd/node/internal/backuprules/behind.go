package backuprules

import (
	"context"
	"fmt"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// Position is how far a member's data reaches.
type Position struct {
	Cluster proto.ClusterID `json:"cluster"`
	// Index is the last entry that the member would keep. Revision is that of its database, which may lag.
	Index    proto.Index    `json:"index"`
	Revision proto.Revision `json:"revision"`
}

// BehindError says that the archive holds writes that a member lacks, and that no peer can send it.
type BehindError struct {
	// Last is the archive's last segment.
	Last *continuous.Header
	text string
}

func (e *BehindError) Error() string { return e.text }

// CheckReach returns a *BehindError if the archive has changes to keys after a position. Any other error means that
// this is not known.
func (b *Backup) CheckReach(ctx context.Context, p Position) error {
	last, err := b.continuousBackup().LastOf(ctx, p.Cluster.String())
	if err != nil || last == nil || last.Segment.Anchor.Index <= p.Index || last.Segment.End.Revision <= p.Revision {
		return err
	}
	return &BehindError{last, fmt.Sprintf("the backup reaches further than this member. Its data ends with raft index "+
		"%d, and the backup with index %d, %v. To keep the later writes, move the data aside and restore the cluster from "+
		"the backup, as in docs/restore.md. To give them up, start with a new --backup-url, and restart the clients, "+
		"because the revision goes back", p.Index, last.Segment.Last, last.Segment.End)}
}
