package doctor

import (
	"fmt"
	"strconv"

	"troupe/cmd/troupectl/internal/cli"
)

// keepForRevert goes with each advice to compact.
const keepForRevert = " If a mistake is still to be reverted, add space instead: a revert needs the history."

// reclaim returns the commands that shrink the members' databases. There are none while corruption is suspected,
// because a compaction destroys the evidence.
func (j *judgement) reclaim(members []*member) (fix string, commands []string) {
	server := j.server()
	if server == nil || j.diverged() || len(j.alarmed("CORRUPT")) > 0 {
		return "Resolve the other critical findings first, then run doctor again.", nil
	}
	fix = "Compact, which discards all history, and defragment. Then run doctor again. If that frees too little, " +
		"delete keys (see `troupectl keyspace`) or raise --quota-backend-bytes." + keepForRevert
	if now := server.state.revision; now > int64(server.metrics.number("etcd_debugging_mvcc_compact_revision")) {
		commands = j.compactEach(server, members, strconv.FormatInt(now, 10))
	} else if full := first(members, j.filledByKeys); full != nil {
		fix, commands = j.makeSpace(full)
		commands = append(commands, j.compactEach(server, members, "current")...)
	} else {
		fix = "The history is compacted, so defragment."
	}
	for _, leader := range []bool{false, true} {
		for _, m := range filter(members, func(m *member) bool { return m.defragments() && m.leads() == leader }) {
			commands = append(commands, j.command(m, "defrag"))
		}
	}
	if left := filter(members, func(m *member) bool { return !m.defragments() && len(m.Endpoints) > 0 }); len(left) > 0 {
		fix += " " + names(left) + " cannot be defragmented now, and can raise NOSPACE until that is done: " +
			"bring a member back, and promote or remove a learner."
	}
	return fix, commands
}

// compactEach returns a physical compaction for the server and for each other voter. The first compacts all members,
// but waits only for one; a member that is defragmented before its deletions are done stays too large.
func (j *judgement) compactEach(server *member, members []*member, revision string) []string {
	commands := []string{j.command(server, "compact", "--physical", revision)}
	for _, m := range filter(members, func(m *member) bool { return m != server && m.serves() }) {
		commands = append(commands, j.command(m, "compact", "--physical", revision))
	}
	return commands
}

// defragments reports whether the member would accept the call. A learner does if it is read-only, as one that
// returned a hash is.
func (m *member) defragments() bool { return m.serves() || m.Learner && m.follows() && m.hashed() }

// filledByKeys reports whether a database without history would stay near its quota after a defragmentation.
func (j *judgement) filledByKeys(m *member) bool {
	return m.answers() && m.state.quota > 0 && 100*m.state.inUse/m.state.quota >= int64(j.limits.quotaPercent)
}

// makeSpace is the advice for a database that the current keys fill.
func (j *judgement) makeSpace(full *member) (fix string, commands []string) {
	s := full.state
	fix = fmt.Sprintf("No history is left to compact: the current keys take %s of the quota of %s on %s. Either restart "+
		"the members one at a time with --quota-backend-bytes=%d, or delete keys with `troupectl del KEY`, which "+
		"still works.",
		cli.Size(s.inUse), cli.Size(s.quota), full.Name, 2*max(s.inUse, s.quota))
	if m := first(j.members, func(m *member) bool { return m.serves() && m.isTroupe() }); m != nil {
		fix += " The first command shows what takes the space."
		commands = append(commands, j.command(m, "keyspace"))
	}
	return fix + " Afterwards run these:", commands
}
