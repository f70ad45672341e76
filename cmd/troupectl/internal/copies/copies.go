// Package copies ranks what is left of a cluster without a quorum, and says what each way to continue gives up. Doctor
// feeds it from running members, and `data verify` from their directories. It does no I/O.
//
// A copy is one member's database and WAL. Either may be damaged while the other is sound. The WAL holds the latest
// writes, so copies are ranked by where their logs end, and not by their commit index: that reaches a follower late,
// and the last acknowledged writes follow it.
//
// Every acknowledged write is in the logs of a majority of the voters. So if fewer than a majority are unseen, the
// furthest log that was seen has them all, for the same reason as the winner of an election. Otherwise an unseen log
// may hold any number of writes more.
package copies

import (
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/walmatch"
	"troupe/proto"
)

// Copy is the files of one member.
type Copy struct {
	// Label is how the advice refers to the copy.
	Label string
	// Name and PeerURLs describe the member.
	Name     string
	PeerURLs []string
	// Database and WAL are the paths of those that are sound, and otherwise empty.
	Database, WAL string
	// Salvage is the command that salvages the copy, if it is damaged.
	Salvage string
	// End is where its log ends, or the last that is known of a damaged one. Commit is its commit index.
	End    walmatch.Position
	Commit proto.Index
	// LogLoss is set if the log has lost its end. The copy then does not count as seen.
	LogLoss walmatch.LogLoss
	// Forceable means that the member can start with --force-new-cluster.
	Forceable bool
}

// Set is the copies of one cluster.
type Set struct {
	Copies []*Copy
	// Voters is the number of the cluster's voters, or 0 if that is unknown. Unseen names those whose log is not among
	// the copies, or not to its end.
	Voters int
	Unseen []string
	// Joins reports whether the sound WAL of one copy brings the sound database of another, or its own, up to its end.
	Joins func(database, wal *Copy) bool
	// Backup is nil if the cluster is not known to have a continuous backup.
	Backup *Backup
	// Token is a cluster token that no cluster has used.
	Token string
}

// Complete reports whether the furthest copy is known to hold every acknowledged write.
func (s *Set) Complete() bool {
	holdsAllKnown := func(c *Copy) bool { return s.missing(c.End.Index) == 0 && !s.Backup.provesLoss(c) }
	return s.Voters > 0 && len(s.Unseen) < s.Voters/2+1 && slices.ContainsFunc(s.Copies, holdsAllKnown)
}

// missing returns how many entries after an index the backup has, or a log had before it lost its end.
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

// Ranked returns the copies, the furthest first.
func (s *Set) Ranked() []*Copy {
	return slices.SortedStableFunc(slices.Values(s.Copies), func(a, b *Copy) int { return b.End.Compare(a.End) })
}

// Describe says where a copy's log ends, and what is damaged.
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

// lacks returns at most how many entries of a further log the copy's log lacks. Logs that end in one term agree up to
// the end of the shorter. Otherwise only the committed entries are known to be the same.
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

// Doubt says why the loss cannot be known. It is empty if the set is complete.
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

// DescribeLogLoss says what a member has lost. The member is the subject of the sentence.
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
