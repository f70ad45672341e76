package copies

import (
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/walmatch"
	"troupe/proto"
)

// UnknownURL names the backup in a command if its URL is not known. No member publishes it.
const UnknownURL = `--url "$BACKUP_URL"`

// Backup is the cluster's continuous backup. It holds only committed entries.
type Backup struct {
	// End is its last entry, or zero if that is unknown. Without a term, the index is a lower bound.
	End walmatch.Position
	// Revision is its last revision, or 0 if that is unknown.
	Revision proto.Revision
	// Flags name it to troupectl, and are quoted.
	Flags string
}

// beats reports whether the backup is a better source than the log of a copy, which may be nil.
//
// A longer log need not be better. If m1 led term 2 without a quorum up to index 50, and the backup ends at index 30 of
// term 3, only the backup has the writes of that term. So unless the term is known, only committed entries count.
func (b *Backup) beats(c *Copy) bool {
	switch {
	case b == nil:
		return false
	case c == nil:
		return true
	case b.End.Term == 0:
		return b.End.Index > c.Commit
	}
	return b.End.Compare(c.End) > 0
}

// provesLoss reports whether the backup certainly has entries that a log lacks.
func (b *Backup) provesLoss(c *Copy) bool {
	return b != nil && (b.End.Index > c.End.Index || b.End.Term > c.End.Term)
}

// warning completes the advice to continue from a log that may lack acknowledged writes.
func (b *Backup) warning(c *Copy) string {
	switch {
	case b.provesLoss(c):
		return " The continuous backup has writes that this lacks."
	case b.beats(c):
		return " The continuous backup may have writes that this lacks."
	case b != nil && b.End.Index == 0 && b.Revision == 0:
		return " The continuous backup was not compared, and may reach further: first pass it to `data verify` as --url."
	}
	return ""
}

func (s *Set) restoreBackup(ranked []*Copy) Choice {
	b := s.Backup
	if b == nil {
		return Choice{Advice: "Restore a backup, as in docs/restore.md. That gives up all later writes. " +
			"Their number cannot be known here, so compare its revision with that of the other choices."}
	}
	c := Choice{Advice: "Make a new cluster from the continuous backup"}
	if b.Revision > 0 {
		c.Advice += fmt.Sprint(", which ends at revision ", b.Revision)
	}
	if b.End.Index == 0 {
		c.Advice += ". That gives up all later writes, and their number cannot be known here."
	} else {
		if b.End.Compare(ranked[0].End) < 0 {
			c.GivesUp = entriesAfter(b.End.Index, ranked[0])
		}
		c.LosesAtLeast = s.missing(b.End.Index)
		c.Advice += ". " + c.cost(ranked[0])
	}
	if b.Flags == UnknownURL {
		c.Advice += " Set BACKUP_URL to the members' --backup-url."
	}
	c.Advice += " An encrypted backup needs --identity-file."
	member := ranked[max(0, slices.IndexFunc(ranked, func(c *Copy) bool { return c.Database != "" }))]
	c.Commands = []string{"troupectl backup restore " + b.Flags + " " + s.memberFlags(member) + " " + c.bumpFlags()}
	c.Steps = installSteps(member.Name)
	return c
}

// bumpFlags are needed because clients may have seen revisions that the result lacks.
func (c Choice) bumpFlags() string {
	return fmt.Sprintf("--bump-revision %d --mark-compacted", replay.BumpFor(int64(max(c.GivesUp, c.LosesAtLeast))))
}
