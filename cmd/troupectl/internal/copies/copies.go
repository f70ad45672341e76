// Package copies ranks the members' files of a cluster that has lost its quorum, and works out what each way to
// continue would lose. `troupectl doctor` describes the files from the metrics of running members, and `troupectl data
// verify` from the data directories. The package does no I/O.
//
// A copy is one member's database and WAL. Either of the two may be corrupt while the other is intact. The WAL holds
// the latest writes, so copies are ranked by where their logs end. They are not ranked by their commit index, because a
// follower learns that index late, and the last acknowledged writes may lie beyond it.
//
// Every acknowledged write is in the logs of a majority of the voters. Suppose that the voters whose logs were not seen
// are fewer than a majority. Then the most up-to-date log that was seen has all acknowledged writes, for the same
// reason as the log of an election's winner. Otherwise, a log that was not seen may hold any number of further writes.
package copies

import (
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/walmatch"
	"troupe/proto"
)

// Copy describes one member's database and WAL.
type Copy struct {
	// Label is the name by which the printed advice refers to the copy.
	Label string
	// Name and PeerURLs describe the member.
	Name     string
	PeerURLs []string
	// Database and WAL are the paths of the database and the WAL. Each is empty unless that part is intact.
	Database, WAL string
	// Salvage is the command that saves what is readable in the copy. It is set only for a corrupt copy.
	Salvage string
	// End is the position at which the copy's log ends. For a corrupt log, it is the last position that is known. Commit
	// is the copy's commit index.
	End    walmatch.Position
	Commit proto.Index
	// LogLoss is set if the log has lost entries at its end. The member then counts among Set.Unseen.
	LogLoss walmatch.LogLoss
	// Forceable means that the member can start with --force-new-cluster.
	Forceable bool
}

// Set contains the copies of one cluster, and what else is known about that cluster.
type Set struct {
	Copies []*Copy
	// Voters is the number of the cluster's voters, or 0 if that is unknown. Unseen names the voters whose log is not
	// among the copies, or is incomplete there.
	Voters int
	Unseen []string
	// Joins reports whether one member's intact database, in the first argument, can be brought up to the end of the
	// intact WAL in the second argument. Both arguments may be the files of the same member.
	Joins func(database, wal *Copy) bool
	// Backup is nil if the cluster is not known to have a continuous backup.
	Backup *Backup
	// Token is a cluster token that no cluster has used.
	Token string
}

// Complete reports whether the copy with the most up-to-date log is known to hold every acknowledged write.
func (s *Set) Complete() bool {
	holdsAllKnown := func(c *Copy) bool { return s.missing(c.End.Index) == 0 && !s.Backup.provesLoss(c) }
	return s.Voters > 0 && len(s.Unseen) < s.Voters/2+1 && slices.ContainsFunc(s.Copies, holdsAllKnown)
}

// missing returns how many entries are known to have existed beyond the index after. It counts the entries that are in
// the continuous backup, or that a member's log had before it was truncated.
func (s *Set) missing(after proto.Index) uint64 {
	reached := after
	if s.Backup != nil {
		reached = max(reached, s.Backup.End.Index)
	}
	for _, c := range s.Copies {
		reached = max(reached, c.LogLoss.Reached)
	}
	return uint64(reached - after)
}

// Ranked returns the copies, sorted so that the most up-to-date log comes first.
func (s *Set) Ranked() []*Copy {
	return slices.SortedStableFunc(slices.Values(s.Copies), func(a, b *Copy) int { return b.End.Compare(a.End) })
}

// Describe returns a text with the position at which the copy's log ends, and with the parts that are not intact.
func (c *Copy) Describe() string {
	text := fmt.Sprintf("%s ends at %s", c.Label, c.End)
	switch {
	case c.Database == "" && c.WAL == "":
		return text + " or later (no sound database or WAL)"
	case c.WAL == "":
		return text + " or later (no sound WAL)"
	case c.Database == "":
		return text + " (no sound database)"
	}
	return text
}

// lacks returns an upper bound for how many entries of another member's log, in the argument further, are missing from
// the log of c. If both logs end in the same term, they are identical up to the end of the shorter log. Otherwise they
// are only known to be identical up to the commit index of c.
func (c *Copy) lacks(further *Copy) uint64 {
	switch {
	case c.End.Compare(further.End) >= 0:
		return 0
	case c.End.Term == further.End.Term:
		return entriesAfter(c.End.Index, further)
	}
	return entriesAfter(c.Commit, further)
}

func entriesAfter(index proto.Index, c *Copy) uint64 { return uint64(max(c.End.Index, index) - index) }

// Doubt returns sentences that explain why it cannot be known how many writes are lost. It returns "" if s.Complete is
// true.
func (s *Set) Doubt() string {
	var doubts []string
	switch {
	case s.Complete():
		return ""
	case s.Voters == 0:
		doubts = append(doubts, "The files do not say who the voters are, and other members may hold later writes.")
	case len(s.Unseen) > 0:
		doubts = append(doubts, "The logs of "+strings.Join(s.Unseen, ", ")+" were not seen to their end, and may hold "+
			"later writes.")
	}
	for _, c := range s.Copies {
		if c.LogLoss.Kind != "" {
			doubts = append(doubts, c.Label+" "+DescribeLogLoss(c.LogLoss)+".")
		}
	}
	if s.Backup.provesLoss(s.Ranked()[0]) {
		doubts = append(doubts, "The continuous backup reaches further than all logs.")
	}
	return strings.Join(doubts, " ")
}

// DescribeLogLoss describes the entries that a member has lost. The text begins with "has lost", so the caller puts the
// member's name in front of it.
func DescribeLogLoss(s walmatch.LogLoss) string {
	var reach string
	if s.Reached > 0 {
		reach = fmt.Sprintf(", at least up to index %d", s.Reached)
	}
	if s.Kind == proto.BehindBackup {
		return "has lost entries" + reach + ", which its continuous backup holds. Restore that to keep them"
	}
	return "has lost entries that it may have acknowledged" + reach
}
