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

	// copiesDir is where the advice has the operator gather the data directories. No member publishes its own path.
	copiesDir     = "copies"
	compareCopies = "troupectl data verify " + copiesDir + "/* --rank"
)

// plainName matches the names that can stand in a path and in --initial-cluster.
var plainName = regexp.MustCompile(`^\w[\w.-]*$`)

// showsLog is false for etcd, for troupe before 0.7, and for a member that has not started raft.
func (m *member) showsLog() bool { return m.reachable() && m.metrics[walLastIndex] != nil }

// logLoss is what the member has ever found its log to lack. Only its files show whether it has caught up since.
func (m *member) logLoss() walmatch.LogLoss {
	for _, kind := range []proto.FindingKind{proto.BehindBackup, proto.RolledBack, proto.WALDamaged} {
		if value(m.ownMetrics().find(lastFindingMetric, "kind", string(kind))) > 0 {
			return walmatch.LogLoss{Kind: kind}
		}
	}
	return walmatch.LogLoss{}
}

func (m *member) shortened() bool { return m.logLoss().Kind != "" }

// costOfStarting completes the advice to start voters. One that has lost entries can elect a leader that lacks them,
// and doctor does not see the findings of one that is down.
func (f facts) costOfStarting() string {
	if shortened := filter(f.members, func(m *member) bool { return m.voter() && m.shortened() }); len(shortened) > 0 {
		return ". A quorum that needs " + names(shortened) + ", whose log has lost entries before, may lose " +
			"acknowledged writes."
	}
	return "; nothing is lost then, unless one is on an older copy of its disk."
}

// noQuorum reports a cluster without a quorum. If waiting may not help, it ranks the members' logs and lists the ways
// to continue.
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

// recoverySteps lead up to a choice. The commands belong to the last step.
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
	// The database of a stopped member, or one that a damaged member has received, may save more.
	rank := compareCopies
	if f.backup() != nil {
		steps = append(steps, cli.Step{Text: "Set BACKUP_URL to the members' --backup-url."})
		rank += " " + copies.UnknownURL
	}
	return append(steps, cli.Step{Text: "Run this, and take its first choice. It sees more than doctor."}), []string{rank}
}

// backup describes the continuous backup, if a member has one. Members publish only its revision. An entry makes at
// most one revision, so the backup has at least as many entries more than a database as it has revisions more.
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

// copies describes the files of the members that run raft, or says what prevents that.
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
	// The database's own WAL brings it up to its commit index.
	set.Joins = func(database, wal *copies.Copy) bool { return database == wal || first[wal] <= database.Commit+1 }
	return set, ""
}

func (f facts) copyOf(m *member) *copies.Copy {
	name := f.copyName(m)
	dir := path.Join(copiesDir, name)
	c := &copies.Copy{Label: m.Name, Name: name, PeerURLs: m.PeerURLs, WAL: dir + "/member/wal"}
	c.End = walmatch.Position{Term: proto.Term(m.metrics.number(walLastTerm)),
		Index: proto.Index(m.metrics.number(walLastIndex))}
	c.Commit = min(proto.Index(m.state.committed), c.End.Index) // raft may be ahead of its disk
	c.LogLoss = m.logLoss()
	if m.damaged() {
		c.Salvage = "troupectl data salvage " + dir + " --output-dir " + name + ".salvaged"
	} else {
		c.Database = dir + "/member/snap/db"
		c.Forceable = m.voter()
	}
	return c
}

// copyName is the member's name, or its ID if the name is not fit for a command.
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
