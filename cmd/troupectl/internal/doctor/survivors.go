package doctor

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/proto"
)

const (
	walFirstIndex = "troupe_wal_first_index"
	walLastIndex  = "troupe_wal_last_index"
	backupEnd     = "troupe_archive_end_revision"
	walLastTerm   = "troupe_wal_last_term"

	// copiesDir is the directory in which doctor's advice for a lost quorum tells the operator to gather the members' data
	// directories. The printed commands cannot use the real paths, because no member publishes the path of its data
	// directory.
	copiesDir     = "copies"
	compareCopies = "troupectl data verify " + copiesDir + "/* --rank"
)

// plainName matches the member names that are safe to use in a path and in --initial-cluster.
var plainName = regexp.MustCompile(`^\w[\w.-]*$`)

// showsLog reports whether the member's metrics show where its raft log ends. That is not the case for etcd, for troupe
// before 0.7, and for a member that has not started raft.
func (m *member) showsLog() bool { return m.reachable() && m.metrics[walLastIndex] != nil }

// logLoss returns the kind of loss if the member has ever recorded that its log lost entries. The metrics do not show
// whether the member has caught up since then. Only its files show that.
func (m *member) logLoss() walmatch.LogLoss {
	for _, kind := range []proto.FindingKind{proto.BehindBackup, proto.RolledBack, proto.WALDamaged} {
		if value(m.ownMetrics().find(lastFindingMetric, "kind", string(kind))) > 0 {
			return walmatch.LogLoss{Kind: kind}
		}
	}
	return walmatch.LogLoss{}
}

func (m *member) shortened() bool { return m.logLoss().Kind != "" }

// costOfStarting returns the end of the sentence that advises the operator to start the missing voters. It warns that
// acknowledged writes may be lost, because a voter that has lost entries can elect a leader that lacks them. There is a
// warning even if no such voter is known, because doctor cannot read the recorded faults of a member that is down.
func (f facts) costOfStarting() string {
	if shortened := filter(f.members, func(m *member) bool { return m.voter() && m.shortened() }); len(shortened) > 0 {
		return ". A quorum that needs " + names(shortened) + ", whose log has lost entries before, may lose " +
			"acknowledged writes."
	}
	return "; nothing is lost then, unless one is on an older copy of its disk."
}

// noQuorum reports a cluster without a quorum. If waiting for the missing voters may not help, the finding also ranks
// the members' logs and lists the ways to continue.
func (j *diagnosis) noQuorum(problem string) {
	start := "Start or reconnect the missing voters" + j.costOfStarting()
	lost := func(m *member) bool { return m.voter() && (!m.reachable() || m.damaged() || m.shortened()) }
	switch {
	case slices.ContainsFunc(j.members, (*member).detached):
		j.find(critical, nil, problem, "Restart nobody before you have followed the finding about damage.")
		return
	case j.listError == "" && !slices.ContainsFunc(j.members, lost):
		j.find(critical, nil, problem, start+" Only if they are gone for good, follow docs/members.md.")
		return
	}
	fix := []string{start}
	if len(filter(j.members, func(m *member) bool { return m.voter() && m.reachable() })) >= j.majority() {
		fix = append(fix, "If a member is still catching up, wait for it, and run doctor again.")
	}
	if voting := filter(j.members, func(m *member) bool { return m.inState("damaged") }); len(voting) > 0 {
		fix = append(fix, "Do not restart "+names(voting)+", which would then neither vote nor pass on its WAL.")
	}
	f := finding{Check: j.check.Name, Severity: critical, Problem: problem}
	set, blocker := j.copies()
	if blocker == "" {
		f.Choices = set.Choices()
		f.Logs = strings.TrimSpace(j.describeLogs(set) + " " + set.Doubt())
	} else {
		f.Logs = blocker + ", so the loss cannot be known here."
	}
	f.Fix = strings.Join(append(fix, "Take these steps only if no quorum can return."), " ")
	f.Steps, f.Commands = j.recoverySteps(f.Choices)
	j.report.Findings = append(j.report.Findings, f)
}

// recoverySteps returns the steps that the operator takes before carrying out one of the choices. The returned commands
// belong to the last step.
func (f facts) recoverySteps(choices []copies.Choice) (steps []cli.Step, commands []string) {
	steps = []cli.Step{
		{Text: "Stop all members. They must never run on their old data again."},
		{Text: "Copy each data directory that is left to " + copiesDir + "/NAME on one machine, with the files of any " +
			"--wal-dir in its member/wal." + f.describeOddNames()},
	}
	if len(choices) > 0 && choices[0].Lossless() {
		take := "Take the first choice. If it is refused, `" + compareCopies + "` has the others."
		return append(steps, cli.Step{Text: take}), nil
	}
	// None of the ways to recover the cluster is known to keep all acknowledged writes, so refer to `troupectl data
	// verify`. That command can find a better way, because it also sees the database of a stopped member, and a snapshot
	// that a member with corrupt files has received.
	rank := compareCopies
	if f.backup() != nil {
		steps = append(steps, cli.Step{Text: "Set BACKUP_URL to the members' --backup-url."})
		rank += " " + copies.UnknownURL
	}
	return append(steps, cli.Step{Text: "Run this, and take its first choice. It sees more than doctor."}), []string{rank}
}

// backup describes the continuous backup, or returns nil if no member has one.
//
// Members publish the backup's last revision, but not its last index, so backup derives a lower bound for the index. An
// entry creates at most one revision. If the backup is 10 revisions ahead of a member's database, it is therefore at
// least 10 entries ahead of that member's applied index.
func (f facts) backup() *copies.Backup {
	backingUp := filter(f.members, func(m *member) bool { return m.metrics[backupEnd] != nil })
	if len(backingUp) == 0 {
		return nil
	}
	backedUp := backedUpRevision(backingUp)
	b := &copies.Backup{Revision: proto.Revision(backedUp), Flags: copies.UnknownURL}
	for _, m := range filter(f.members, (*member).reachable) {
		if own := m.revision(); !m.damaged() && 0 < own && own < backedUp {
			b.End.Index = max(b.End.Index, proto.Index(m.state.applied)+proto.Index(backedUp-own))
		}
	}
	return b
}

// copies describes the databases and WALs of the reachable members, from their metrics. If that is not possible, it
// returns the reason in blocker.
func (f facts) copies() (set *copies.Set, blocker string) {
	running := filter(f.members, (*member).reachable)
	switch silent := filter(running, func(m *member) bool { return !m.showsLog() }); {
	case f.listError != "":
		return nil, "The voters are not known"
	case len(running) == 0:
		return nil, "No member shows its log"
	case len(silent) > 0:
		return nil, "The end of the log is not visible on " + names(silent)
	}
	set = &copies.Set{Token: f.token, Backup: f.backup(), Voters: len(filter(f.members, (*member).voter))}
	first := map[*copies.Copy]proto.Index{}
	for _, m := range f.members {
		if m.reachable() {
			c := f.copyOf(m)
			set.Copies = append(set.Copies, c)
			first[c] = proto.Index(m.metrics.number(walFirstIndex))
		}
		if m.voter() && (!m.reachable() || m.shortened()) {
			set.Unseen = append(set.Unseen, m.Name)
		}
	}
	// A database's own WAL brings it up to its commit index, so another member's WAL only has to begin at or before the
	// next index.
	set.Joins = func(database, wal *copies.Copy) bool { return database == wal || first[wal] <= database.Commit+1 }
	return set, ""
}

func (f facts) copyOf(m *member) *copies.Copy {
	name := f.copyName(m)
	dir := path.Join(copiesDir, name)
	c := &copies.Copy{Label: m.Name, Name: name, PeerURLs: m.PeerURLs, WAL: dir + "/member/wal"}
	c.End = walmatch.Position{Term: proto.Term(m.metrics.number(walLastTerm)),
		Index: proto.Index(m.metrics.number(walLastIndex))}
	c.Commit = min(proto.Index(m.state.committed), c.End.Index) // the committed entries may not all be in the WAL yet
	c.LogLoss = m.logLoss()
	if m.damaged() {
		c.Salvage = "troupectl data salvage " + dir + " --output-dir " + name + ".salvaged"
	} else {
		c.Database = dir + "/member/snap/db"
		c.Forceable = m.voter()
	}
	return c
}

// copyName returns the name to use for m in printed commands and paths. That is the member's name, or its ID if the
// name has special characters or is not unique.
func (f facts) copyName(m *member) string {
	twin := func(other *member) bool { return other != m && other.Name == m.Name }
	if !plainName.MatchString(m.Name) || slices.ContainsFunc(f.members, twin) {
		return m.ID
	}
	return m.Name
}

func (f facts) describeOddNames() string {
	odd := filter(f.members, func(m *member) bool { return m.ID != "" && f.copyName(m) != m.Name })
	if f.listError != "" || len(odd) == 0 {
		return ""
	}
	return " For " + names(odd) + ", NAME is the member ID."
}

func (f facts) describeLogs(set *copies.Set) string {
	var logs []string
	for _, c := range set.Ranked() {
		logs = append(logs, c.Describe())
	}
	return fmt.Sprintf("The logs, the furthest first: %s.", strings.Join(logs, "; "))
}
