package copies

import (
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/cli"
)

// RecoveredDir is the data directory that the restore of a choice creates.
const RecoveredDir = "recovered.etcd"

// Choice is one way to continue without a quorum.
type Choice struct {
	Advice string `json:"advice"`
	// GivesUp is at most how many entries of the furthest log that was seen are lost. An entry is at most one write.
	GivesUp uint64 `json:"gives_up"`
	// LosesAtLeast is how many entries a log is known to have had beyond the result, before it lost its end.
	LosesAtLeast uint64 `json:"loses_at_least,omitempty"`
	// LossKnown means that nothing is lost beyond GivesUp.
	LossKnown bool     `json:"loss_known"`
	Commands  []string `json:"commands,omitempty"`
}

// Lossless reports whether the choice is known to keep every acknowledged write.
func (c Choice) Lossless() bool { return c.LossKnown && c.GivesUp == 0 }

// NewToken returns a cluster token. With that of an earlier recovery, a new cluster would get the damaged one's IDs.
func NewToken() string { return "recovered-" + rand.Text()[:8] }

// Choices lists the ways to continue, the best first. A salvage is last, because it can keep a changed value.
func (s *Set) Choices() (choices []Choice) {
	ranked := s.Ranked()
	database, wal := s.furthestPair(ranked)
	if wal != nil {
		choices = append(choices, s.restore(database, wal, ranked[0]))
	}
	if i := slices.IndexFunc(ranked, func(c *Copy) bool { return c.Forceable }); i >= 0 {
		choices = append(choices, s.force(ranked[i], ranked[0]))
	}
	if len(choices) > 0 && choices[0].Lossless() {
		return choices
	}
	choices = append(choices, Choice{Advice: "Restore a backup, as in docs/recovery.md. That gives up all later writes. " +
		"Their number cannot be known here, so compare its revision with that of the other choices."})
	for _, c := range ranked {
		if c.Salvage != "" && (wal == nil || c.End.Compare(wal.End) > 0) {
			choices = append(choices, s.salvage(c, ranked[0]))
		}
	}
	return choices
}

// furthestPair returns the furthest sound WAL that continues a sound database, and that database.
func (s *Set) furthestPair(ranked []*Copy) (database, wal *Copy) {
	for _, wal := range ranked {
		// Of logs that end alike, one with its own database is the simplest.
		for _, c := range ranked {
			if c.End == wal.End && c.Database != "" && c.WAL != "" && s.Joins(c, c) {
				return c, c
			}
		}
		for _, c := range ranked {
			if c != wal && c.Database != "" && wal.WAL != "" && s.Joins(c, wal) {
				return c, wal
			}
		}
	}
	return nil, nil
}

func (s *Set) restore(database, wal, furthest *Copy) Choice {
	c := Choice{GivesUp: wal.lacks(furthest), LosesAtLeast: s.missing(wal.End.Index), LossKnown: s.Complete()}
	args := []string{"troupectl", "snapshot", "restore", database.Database, "--skip-hash-check", "--wal-entries", "all"}
	source := "the database and the WAL of " + database.Label
	if wal != database {
		source = "the database of " + database.Label + " and the WAL of " + wal.Label
		args = append(args, "--source-wal-dir", wal.WAL)
	}
	name := database.Name
	args = append(args, "--data-dir", RecoveredDir, "--name", name,
		"--initial-cluster", name+"="+strings.Join(database.PeerURLs, ","+name+"="),
		"--initial-advertise-peer-urls", strings.Join(database.PeerURLs, ","), "--initial-cluster-token", s.Token)
	if !c.Lossless() { // clients may have seen revisions that the result lacks
		bump := replay.BumpFor(int64(max(c.GivesUp, c.LosesAtLeast)))
		args = append(args, "--bump-revision", fmt.Sprint(bump), "--mark-compacted")
	}
	for i := range args {
		args[i] = shellword.Quote(args[i])
	}
	c.Commands = []string{strings.Join(args, " ")}
	c.Advice = "Make a new cluster from " + source + ". " + c.cost(furthest)
	if c.GivesUp > 0 {
		c.Advice += " No sound database can be brought up to them, so keep the files of " + furthest.Label + "."
	}
	c.Advice += fmt.Sprintf(" Start %s on %s, with an empty --wal-dir if it has one, and add the others with empty "+
		"directories.", name, RecoveredDir)
	return c
}

func (s *Set) force(survivor, furthest *Copy) Choice {
	c := Choice{GivesUp: entriesAfter(survivor.Commit, furthest), LosesAtLeast: s.missing(survivor.Commit),
		LossKnown: s.Complete()}
	c.Advice = fmt.Sprintf("To keep the cluster ID, continue %s with --force-new-cluster, as in docs/recovery.md. It "+
		"drops all after its commit index %d. %s", survivor.Label, survivor.Commit, c.cost(furthest))
	return c
}

func (s *Set) salvage(damaged, furthest *Copy) Choice {
	c := Choice{GivesUp: damaged.lacks(furthest), LosesAtLeast: s.missing(damaged.End.Index),
		Commands: []string{damaged.Salvage}}
	c.Advice = fmt.Sprintf("Salvage %s, whose log ends at index %d. That can keep a changed value, and the loss cannot "+
		"be known beforehand. The command changes nothing there, and lists what is lost or unverified.", damaged.Label,
		damaged.End.Index)
	if c.GivesUp > 0 {
		c.Advice += fmt.Sprintf(" It also gives up %s of %s.", atMost(c.GivesUp), furthest.Label)
	}
	return c
}

// cost says what a choice loses.
func (c Choice) cost(furthest *Copy) string {
	switch {
	case c.Lossless():
		return "This gives up 0 entries, so no acknowledged write is lost."
	case c.LossKnown:
		return fmt.Sprintf("This gives up %s of %s, which may be acknowledged writes.", atMost(c.GivesUp), furthest.Label)
	case c.LosesAtLeast > c.GivesUp:
		return fmt.Sprintf("This gives up %d or more entries, which may be acknowledged writes, and the whole loss "+
			"cannot be known.", c.LosesAtLeast)
	case c.GivesUp == 0:
		return "This gives up 0 entries of the logs that were seen, but the whole loss cannot be known."
	}
	return fmt.Sprintf("This gives up %s of %s, which may be acknowledged writes, and the whole loss cannot be known.",
		atMost(c.GivesUp), furthest.Label)
}

func atMost(entries uint64) string {
	if entries == 1 {
		return "1 entry"
	}
	return fmt.Sprintf("at most %d entries", entries)
}

// Print writes the choices as a numbered list. command makes a command safe for the terminal.
func Print(w io.Writer, indent string, choices []Choice, command func(string) string) {
	for i, c := range choices {
		fmt.Fprintf(w, "%s%d. %s\n", indent, i+1, cli.Text(c.Advice))
		for _, line := range c.Commands {
			fmt.Fprintf(w, "%s     %s\n", indent, command(line))
		}
	}
}
