package copies

import (
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/walmatch"
	"troupe/proto"
)

// UnknownURL is the flag that names the continuous backup in a printed command if the backup's URL is not known. No
// member publishes that URL, so the user has to set the variable.
const UnknownURL = `--url "$BACKUP_URL"`

// Backup describes the cluster's continuous backup, which holds only committed entries.
type Backup struct {
	// End is the position of the backup's last entry, or zero if that is unknown. If End.Term is 0, End.Index is only a
	// lower bound.
	End walmatch.Position
	// Revision is the backup's last revision, or 0 if that is unknown.
	Revision proto.Revision
	// Flags are the troupectl flags that select the backup, already quoted for a shell.
	Flags string
}

// beats reports whether the backup is a better source from which to recover a cluster without a quorum than the log in
// c, one member's files. Both b and c may be nil.
//
// A longer log need not be better. Suppose that m1 led term 2 without a quorum and appended entries up to index 50, and
// that the backup ends at index 30 of term 3. Then only the backup has the writes of term 3. So if the backup's term is
// unknown, beats compares the backup's index with the commit index of c, and not with the end of its log.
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

// provesLoss reports whether the backup certainly has entries that the log of c lacks.
func (b *Backup) provesLoss(c *Copy) bool {
	return b != nil && (b.End.Index > c.End.Index || b.End.Term > c.End.Term)
}

// warning returns a sentence about the backup, or "". The caller appends it to the advice to continue from c, whose log
// may lack acknowledged writes.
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

// bumpFlags returns the flags that make a restore raise the revision. They are needed because clients may have seen
// revisions that the restored data lacks.
func (c Choice) bumpFlags() string {
	return fmt.Sprintf("--bump-revision %d --mark-compacted", replay.BumpFor(int64(max(c.GivesUp, c.LosesAtLeast))))
}
