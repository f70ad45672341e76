package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"troupe/proto/bytesize"
)

// keepForRevert is appended to every advice that recommends a compaction.
const keepForRevert = " If a mistake is still to be reverted, add space instead: a revert needs the history."

// keyspaceTimeout limits the scan that measures how much of a database is history. A million keys take about ten
// seconds.
const keyspaceTimeout = time.Minute

// recordBytes has the size of all records in a database, and the size of the records that a compaction would keep.
type recordBytes struct {
	All  int64 `json:"bytes"`
	Live int64 `json:"live_bytes"`
}

// measureRecords asks one member how much of its database is history. It asks only if the advice for a full quota
// depends on that. It returns zeros if it does not ask, or gets no response.
func measureRecords(ctx context.Context, probes []*probe, debug debugPorts, l limits) recordBytes {
	needed := slices.ContainsFunc(probes, func(p *probe) bool { return p.needsCompaction(l) })
	i := slices.IndexFunc(probes, func(p *probe) bool { return p.serves() && p.isTroupe() })
	if !needed || i < 0 {
		return recordBytes{}
	}
	ctx, cancel := context.WithTimeout(ctx, keyspaceTimeout)
	defer cancel()
	var report struct {
		Total recordBytes `json:"total"`
	}
	page, err := probes[i].env.Get(ctx, debug.endpointOf(probes[i].member), "/debug/keyspace?format=json&top=1")
	if err != nil || json.Unmarshal(page, &report) != nil {
		return recordBytes{}
	}
	return report.Total
}

// needsCompaction reports whether the member's database is near its quota, and a defragmentation alone would free too
// little space.
func (m *member) needsCompaction(l limits) bool {
	if !m.reachable() {
		return false
	}
	s := m.state
	near := s.quota * int64(l.quotaPercent) / 100
	return s.quota >= 0 && (len(s.alarms) > 0 || s.quota > 0 && s.size >= near) && s.inUse >= near/2
}

// reclaim returns the advice and the commands that shrink the databases of members.
//
// If a defragmentation alone frees enough space, the commands do nothing else. Otherwise they compact first. If it is
// unknown how much a compaction would free, they begin by saving a backup. If the current keys alone nearly fill the
// quota, the advice is to delete keys or to raise the quota. There are no commands if no voter serves. Nor are there
// any while corruption is suspected, because a compaction would destroy the evidence.
func (j *diagnosis) reclaim(members []*member) (fix string, commands []string) {
	server := j.server()
	if server == nil || j.diverged() || len(j.alarmed("CORRUPT")) > 0 {
		return "Resolve the other critical findings first, then run doctor again.", nil
	}
	now := server.state.revision
	hasHistory := now > int64(server.metrics.number("etcd_debugging_mvcc_compact_revision"))
	full := first(members, j.staysFull)
	switch {
	case full != nil && !hasHistory:
		fix, commands = j.makeSpace(full, "No history is left to compact", full.state.inUse)
		fix += " Afterwards run these:"
		commands = append(commands, j.compactEach(server, members, "current")...)
	case full != nil && j.records.All > 0 && j.nearQuota(full, j.liveBytes(full)):
		gain := bytesize.Format(full.state.inUse - j.liveBytes(full))
		fix, commands = j.makeSpace(full, "A compaction would discard all history, and free only "+gain, j.liveBytes(full))
		return fix + " Then run doctor again.", commands
	case !hasHistory:
		fix = "The history is compacted, so defragment."
	case !slices.ContainsFunc(members, func(m *member) bool { return m.needsCompaction(j.limits) }):
		fix = "Much of the database is free space, so defragment. That keeps the history."
	default:
		fix = "Compact, which discards all history, and defragment. Then run doctor again. If that frees too little, " +
			"delete keys (see `troupectl keyspace`) or raise --quota-backend-bytes." + keepForRevert
		if j.records.All == 0 {
			fix += " It is not known how much the history takes, so the first command saves it."
			commands = append(commands, j.saveBackup(server))
		}
		commands = append(commands, j.compactEach(server, members, strconv.FormatInt(now, 10))...)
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

// compactEach returns a `compact --physical` command for server, and one for each other voter among members that
// serves. The first command already compacts all members, but waits only until server has deleted the old revisions.
// The other commands wait for the other members. A member that is defragmented before it has finished deleting would
// stay too large.
func (j *diagnosis) compactEach(server *member, members []*member, revision string) []string {
	commands := []string{j.command(server, "compact", "--physical", revision)}
	for _, m := range filter(members, func(m *member) bool { return m != server && m.serves() }) {
		commands = append(commands, j.command(m, "compact", "--physical", revision))
	}
	return commands
}

// defragments reports whether the member would accept a Defragment call. A learner accepts the call only if it is
// configured as read-only, which doctor infers from the learner having returned a hash.
func (m *member) defragments() bool { return m.serves() || m.Learner && m.follows() && m.hashed() }

// staysFull reports whether a database would stay near its quota after a defragmentation alone.
func (j *diagnosis) staysFull(m *member) bool { return m.reachable() && j.nearQuota(m, m.state.inUse) }

func (j *diagnosis) nearQuota(m *member, bytes int64) bool {
	return m.state.quota > 0 && 100*bytes/m.state.quota >= int64(j.limits.quotaPercent)
}

// liveBytes estimates what a compaction and a defragmentation would leave of a database.
func (j *diagnosis) liveBytes(m *member) int64 {
	return int64(float64(m.state.inUse) * float64(j.records.Live) / float64(j.records.All))
}

// makeSpace returns the advice for a database that is filled by current keys and not by history. The argument history
// is the opening clause, which explains why a compaction does not help.
func (j *diagnosis) makeSpace(full *member, history string, live int64) (fix string, commands []string) {
	s := full.state
	fix = fmt.Sprintf("%s: the current keys take %s of the quota of %s on %s. Either restart "+
		"the members one at a time with --quota-backend-bytes=%d, or delete keys with `troupectl del KEY`, which "+
		"still works.",
		history, bytesize.Format(live), bytesize.Format(s.quota), full.Name, 2*max(s.inUse, s.quota))
	if m := first(j.members, func(m *member) bool { return m.serves() && m.isTroupe() }); m != nil {
		fix += " The first command shows what takes the space."
		commands = append(commands, j.command(m, "keyspace"))
	}
	return fix, commands
}
