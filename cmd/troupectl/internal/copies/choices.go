package copies

import (
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/cli"
)

// RecoveredDir is the data directory that the restore command in a Choice creates.
const RecoveredDir = "recovered.etcd"

// Choice is one way to continue without a quorum.
type Choice struct {
	Advice string `json:"advice"`
	// GivesUp is an upper bound for how many entries the choice loses, compared with the most up-to-date log that was
	// seen. An entry holds at most one write.
	GivesUp uint64 `json:"gives_up"`
	// LosesAtLeast is a lower bound for how many raft entries this way of recovering the cluster loses. It counts the
	// entries beyond the recovered data that are in the continuous backup, or that a member's log had before it was
	// truncated.
	LosesAtLeast uint64 `json:"loses_at_least,omitempty"`
	// LossKnown is true if nothing is lost beyond the entries that GivesUp counts.
	LossKnown bool     `json:"loss_known"`
	Commands  []string `json:"commands,omitempty"`
	// Steps are what the operator does after running Commands.
	Steps []cli.Step `json:"steps,omitempty"`
	// Database and WAL are the paths of the files to restore, if the choice restores a member's files. End is the position
	// at which that WAL ends.
	Database string            `json:"-"`
	WAL      string            `json:"-"`
	End      walmatch.Position `json:"-"`
}

// Lossless reports whether the choice is known to keep every acknowledged write.
func (c Choice) Lossless() bool { return c.LossKnown && c.GivesUp == 0 }

// NewToken returns a random cluster token. If a recovery reused the token of an earlier recovery, the new cluster would
// get the same IDs as the corrupted cluster that it replaces.
func NewToken() string { return "recovered-" + rand.Text()[:8] }

// Choices lists the ways to continue, the best first. Salvaging a corrupt copy comes last, because the result can
// contain a value that the corruption has changed.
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
	if s.Backup.beats(wal) {
		choices = slices.Insert(choices, 0, s.restoreBackup(ranked))
	} else {
		choices = append(choices, s.restoreBackup(ranked))
	}
	for _, c := range ranked {
		if c.Salvage != "" && (wal == nil || c.End.Compare(wal.End) > 0) {
			choices = append(choices, s.salvage(c, ranked[0]))
		}
	}
	return choices
}

// furthestPair finds the most up-to-date intact WAL that can be applied to an intact database. Each Copy in ranked is
// one member's database and WAL. furthestPair returns the Copy with that database and the Copy with that WAL, which may
// be the same. If there is no such pair, it returns nil for both.
func (s *Set) furthestPair(ranked []*Copy) (database, wal *Copy) {
	for _, wal := range ranked {
		// Among logs that end at the same position, prefer a WAL that can be applied to its own member's database, because
		// that restore is the simplest.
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
	c.Database, c.WAL, c.End = database.Database, wal.WAL, wal.End
	command := "troupectl snapshot restore " + shellword.Quote(database.Database) + " --skip-hash-check --wal-entries all"
	source := "the database and the WAL of " + database.Label
	if wal != database {
		source = "the database of " + database.Label + " and the WAL of " + wal.Label
		command += " --source-wal-dir " + shellword.Quote(wal.WAL)
	}
	command += " " + s.memberFlags(database)
	c.Advice = "Make a new cluster from " + source + ". " + c.cost(furthest)
	if c.GivesUp > 0 {
		c.Advice += " No sound database can be brought up to them, so keep the files of " + furthest.Label + "."
	}
	if !c.Lossless() {
		command += " " + c.bumpFlags()
		c.Advice += s.Backup.warning(wal)
	}
	c.Commands = []string{command}
	c.Steps = installSteps(database.Name)
	return c
}

// memberFlags returns the flags that make a restore create a new cluster, whose only member is the owner of c.
func (s *Set) memberFlags(c *Copy) string {
	args := []string{"--data-dir", RecoveredDir, "--name", c.Name,
		"--initial-cluster", c.Name + "=" + strings.Join(c.PeerURLs, ","+c.Name+"="),
		"--initial-advertise-peer-urls", strings.Join(c.PeerURLs, ","), "--initial-cluster-token", s.Token}
	for i := range args {
		args[i] = shellword.Quote(args[i])
	}
	return strings.Join(args, " ")
}

// installSteps returns the steps that put the result of a restore into service on the named member. The steps do not
// rename the data directory itself, because it may be a mount point.
func installSteps(name string) []cli.Step {
	return []cli.Step{
		{Text: "Carry " + RecoveredDir + " to the machine of " + name + ". There, set DATA_DIR to its --data-dir, and " +
			"OWNER to the user that runs it."},
		{Text: "Move the old $DATA_DIR/member aside, and all files of any --wal-dir."},
		{Text: "Put the new files in place, and give them to that user.",
			Command: `mkdir -p -m 700 "$DATA_DIR" && mv ` + RecoveredDir + `/member "$DATA_DIR" && ` +
				`chown -R "${OWNER:?}" "$DATA_DIR"`},
		{Text: "Start " + name + " alone, with its usual flags."},
		{Text: "Add the others one at a time with empty directories, as in docs/members.md. Then run doctor."},
	}
}

func (s *Set) force(survivor, furthest *Copy) Choice {
	c := Choice{GivesUp: entriesAfter(survivor.Commit, furthest), LosesAtLeast: s.missing(survivor.Commit),
		LossKnown: s.Complete()}
	c.Advice = fmt.Sprintf("To keep the cluster ID, continue %s with --force-new-cluster, as in docs/members.md. It "+
		"drops all after its commit index %d. %s", survivor.Label, survivor.Commit, c.cost(furthest))
	if s.Backup != nil && s.Backup.End.Index > survivor.Commit {
		c.Advice += " The backup reaches further, so the member refuses this unless it gets a new --backup-url."
	}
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

// cost returns a sentence that describes what the choice loses. furthest is the copy with the most up-to-date log.
func (c Choice) cost(furthest *Copy) string {
	switch {
	case c.Lossless():
		return "This gives up 0 entries, so no acknowledged write is lost, unless a member's files are an older copy " +
			"or its disk has ignored fsync."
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

// Print writes the choices as a numbered list. It passes each command line through the function command, which makes
// the line safe for the terminal.
func Print(w io.Writer, indent string, choices []Choice, command func(string) string) {
	for i, c := range choices {
		fmt.Fprintf(w, "%s%d. %s\n", indent, i+1, cli.Text(c.Advice))
		for _, line := range c.Commands {
			fmt.Fprintf(w, "%s     %s\n", indent, command(line))
		}
		if len(c.Steps) > 0 && i > 0 && slices.Equal(c.Steps, choices[0].Steps) {
			fmt.Fprintf(w, "%s   Then take the steps of the first choice.\n", indent)
		} else {
			cli.PrintSteps(w, indent+"   ", c.Steps)
		}
	}
}
