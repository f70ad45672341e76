package backuprules

import (
	"context"
	"fmt"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// Position is the point in a cluster's log at which a member's data ends.
type Position struct {
	Cluster proto.ClusterID `json:"cluster"`
	// Index is the last raft entry that the member would keep. Revision is the revision of the member's database, which
	// may not have applied all entries up to Index.
	Index    proto.Index    `json:"index"`
	Revision proto.Revision `json:"revision"`
}

// BehindError means that the continuous backup contains writes that a member lacks, and that no peer can send to the
// member.
type BehindError struct {
	// Last is the header of the cluster's last log segment in the backup.
	Last *continuous.Header
	text string
}

func (e *BehindError) Error() string { return e.text }

// CheckReach returns a *BehindError if the continuous backup contains changes to keys that come after the position p.
// Any other error means that the check could not be made.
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
