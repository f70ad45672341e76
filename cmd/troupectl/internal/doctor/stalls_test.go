package doctor

import (
	"strings"
	"testing"
)

func TestStalls_AreNamedInPlaceOfTheirSymptoms(t *testing.T) {
	hang := func(m *member, actor, seconds string) {
		m.publish(t, turnAge+`{kind="`+actor+`"} `+seconds)
		m.readError = "timed out"
	}
	for _, c := range []struct {
		change              func(members []*member)
		failed, want, never string
	}{
		{func(ms []*member) { hang(ms[2], "raft/wal", "12.5") }, "quorum disk", "WAL has not ended for 12s", "link"},
		{func(ms []*member) { hang(ms[2], "backend", "9") }, "quorum disk", "database has not ended for 9s", "link"},
		{func(ms []*member) { hang(ms[2], "backend", "3") }, "members quorum", "fails linearizable reads", "hangs"},
		{func(ms []*member) {
			hang(ms[2], "raft/wal", "12")
			ms[2].state.hasLeader, ms[2].state.applied, ms[2].state.committed = false, 10, 10
		}, "quorum lag disk", "Its disk hangs, so begin there", "traffic"},
		{func(ms []*member) {
			hang(ms[1], "raft/wal", "12")
			hang(ms[2], "raft/wal", "12")
			ms[0].readError = "timed out"
		}, "quorum disk", "no quorum: no voter completes a linearizable read, and the disk of m1, m2 hangs", "reconnect"},
		{func(ms []*member) {
			hang(ms[2], "raft/wal", "12")
			for _, m := range ms[:2] {
				m.sample, m.hash.err = sample{statusError: "no route"}, "no route"
			}
		}, "members disk", "the other voters do not answer here", "no quorum"},
	} {
		f := cluster(t, 3, 3)
		c.change(f.members)
		r := diagnose(f, testLimits)
		out := text(r)
		if strings.Join(r.checksWith(failed), " ") != c.failed || !strings.Contains(out, c.want) ||
			strings.Contains(out, c.never) {
			t.Errorf("want %s to fail with %q and without %q:\n%s", c.failed, c.want, c.never, out)
		}
	}
}
