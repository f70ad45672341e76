package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"troupe/proto"
)

// memberLog is what a running member shows of its log. One without a term shows nothing, like etcd.
type memberLog struct {
	first, commit, last, term uint64
	damaged                   bool
}

// withoutQuorum returns a cluster in which the first voters run with these logs, and none serves.
func withoutQuorum(t *testing.T, voters int, logs ...memberLog) facts {
	f := cluster(t, voters, len(logs))
	f.token = "new"
	for i, l := range logs {
		m := f.members[i]
		m.PeerURLs = []string{fmt.Sprint("http://peer", i, ":2380")}
		m.readError = "timed out"
		m.state.committed = l.commit
		if l.term > 0 {
			m.publish(t, fmt.Sprintf("%s %d\n%s %d\n%s %d", walFirstIndex, l.first, walLastIndex, l.last, walLastTerm, l.term))
		}
		if l.damaged {
			m.publish(t, "troupe_data_damaged 1\ntroupe_member_state{state=\"damaged\"} 1")
		}
	}
	return f
}

func TestDiagnose_RanksTheLogsAndCountsTheLoss(t *testing.T) {
	const joined = "restore copies/m0/member/snap/db --skip-hash-check --wal-entries all --source-wal-dir copies/m1/"
	const alone = "restore copies/m0/member/snap/db --skip-hash-check --wal-entries all --data-dir"
	behind := memberLog{first: 1, commit: 8, last: 10, term: 2}
	for name, c := range map[string]struct {
		voters int
		logs   []memberLog
		// givesUp has the loss of each choice, and known says whether that of the first is all.
		givesUp     []uint64
		known       bool
		first, says string
	}{
		"the damaged member has the most": {3, []memberLog{behind, {1, 6010, 6011, 2, true}},
			[]uint64{0, 6003}, true, joined, "m1 ends at index 6011 of term 2 (no sound database); m0"},
		"its WAL begins after the commit index": {3, []memberLog{behind, {9, 6010, 6011, 2, true}},
			[]uint64{0, 6003}, true, joined, "Do not restart m1"},
		"its WAL begins too late": {3, []memberLog{behind, {500, 6010, 6011, 2, true}},
			[]uint64{6001, 6003, 0, 0}, true, alone, "data salvage copies/m1"},
		"too late, and of a later term": {3, []memberLog{behind, {500, 6010, 6011, 3, true}},
			[]uint64{6003, 6003, 0, 0}, true, alone, "at most 6003 entries of m1"},
		"its longer log is of an earlier term": {3, []memberLog{{1, 20, 20, 3, false}, {1, 10, 50, 2, true}},
			[]uint64{0, 0}, true, alone, "gives up 0 entries"},
		"the commit index misleads": {5, []memberLog{{1, 8, 12, 2, false}, {1, 10, 10, 2, false}},
			[]uint64{0, 4, 0}, false, alone, "m2, m3, m4 were not seen"},
		"a majority is unseen": {5, []memberLog{behind, {1, 90, 90, 2, true}},
			[]uint64{0, 82, 0}, false, joined, "the whole loss cannot be known"},
		"a lone survivor": {3, []memberLog{behind}, []uint64{0, 2, 0}, false, alone, "cannot be known"},
		"etcd or an older troupe": {3, []memberLog{behind, {commit: 90, damaged: true}},
			nil, false, "", "not visible on m1, so the loss cannot be known"},
	} {
		t.Run(name, func(t *testing.T) {
			r := diagnose(withoutQuorum(t, c.voters, c.logs...), testLimits)
			f := r.Findings[0]
			var givesUp []uint64
			for _, choice := range f.Choices {
				givesUp = append(givesUp, choice.GivesUp)
			}
			if !slices.Equal(givesUp, c.givesUp) || !strings.Contains(text(r), c.says) ||
				slices.Contains(f.Commands, compareCopies) == (c.known && c.givesUp[0] == 0) {
				t.Fatalf("want the losses %v and %q, got %v:\n%s", c.givesUp, c.says, givesUp, text(r))
			}
			if len(f.Choices) == 0 {
				return
			}
			first := f.Choices[0]
			bumps := strings.Contains(first.Commands[0], "--bump-revision")
			if first.LossKnown != c.known || !strings.Contains(first.Commands[0], c.first) ||
				bumps == (c.known && first.GivesUp == 0) {
				t.Errorf("want %q, known: %v:\n%s", c.first, c.known, text(r))
			}
		})
	}
}

func TestDiagnose_HasTheCopiesComparedIfNoRunningMemberHasASoundDatabase(t *testing.T) {
	l := memberLog{first: 1, commit: 90, last: 90, term: 2, damaged: true}
	r := diagnose(withoutQuorum(t, 3, l, l), testLimits)
	if f := r.Findings[0]; !slices.Contains(f.Commands, compareCopies) || !strings.Contains(text(r), "its first choice") {
		t.Error(text(r))
	}
}

func TestDiagnose_PromisesNothingOfALogThatHasLostEntries(t *testing.T) {
	l := memberLog{first: 1, commit: 8, last: 10, term: 2}
	for _, kind := range []proto.FindingKind{proto.RolledBack, proto.BehindBackup, proto.WALDamaged} {
		f := withoutQuorum(t, 3, l, l)
		f.members[1].publish(t, fmt.Sprintf("%s{kind=%q} 60", lastFindingMetric, kind))
		r := diagnose(f, testLimits)
		advice := r.Findings[0]
		if first := advice.Choices[0]; first.LossKnown || !strings.Contains(first.Commands[0], "--bump-revision") ||
			!slices.Contains(advice.Commands, compareCopies) || strings.Contains(advice.Fix, "nothing is lost") {
			t.Errorf("%s:\n%s", kind, text(r))
		}
	}
}

// The survivors have applied 8 entries, and have revision 70.
func TestDiagnose_RanksTheBackupAmongTheLogs(t *testing.T) {
	l := memberLog{first: 1, commit: 8, last: 10, term: 2}
	for name, c := range map[string]struct {
		survivors, backedUp int
		first, says         string
	}{
		"ahead":                 {1, 170, "backup", "gives up 98 or more entries"},
		"within an unsure tail": {1, 71, "backup", "may have writes that this lacks"},
		"within a sure tail":    {2, 71, "snapshot", "unless a member's files are an older copy"},
		"ahead of a majority":   {2, 170, "backup", "reaches further than all logs"},
		"level":                 {1, 70, "snapshot", "ends at revision 70"},
		"unread":                {1, 0, "snapshot", "was not compared"},
	} {
		f := withoutQuorum(t, 3, slices.Repeat([]memberLog{l}, c.survivors)...)
		for _, m := range f.members[:c.survivors] {
			m.state.applied = l.commit
			m.publish(t, fmt.Sprint(backupEnd, " ", c.backedUp))
		}
		r := diagnose(f, testLimits)
		first := r.Findings[0].Choices[0].Commands[0]
		if !strings.HasPrefix(first, "troupectl "+c.first+" restore") || !strings.Contains(text(r), c.says) {
			t.Errorf("%s:\n%s", name, text(r))
		}
	}
}

func TestDiagnose_OffersNoNewClusterWhileAllVotersRun(t *testing.T) {
	l := memberLog{first: 1, commit: 8, last: 10, term: 2}
	if out := text(diagnose(withoutQuorum(t, 3, l, l, l), testLimits)); strings.Contains(out, "restore") {
		t.Error(out)
	}
}

func TestDiagnose_KeepsOddNamesOutOfPaths(t *testing.T) {
	l := memberLog{first: 1, commit: 8, last: 10, term: 2}
	for _, name := range []string{"../x", "-m", "a=b", "m2"} {
		f := withoutQuorum(t, 3, l)
		f.members[0].Name = name
		if out := text(diagnose(f, testLimits)); !strings.Contains(out, "copies/a0/") || !strings.Contains(out, "member ID") {
			t.Errorf("%q:\n%s", name, out)
		}
	}
}

func TestDiagnose_SaysHowLongTheDiskOfADamagedMemberLasts(t *testing.T) {
	for seconds, want := range map[string]string{
		"": "unknown how long", "+Inf": "not growing at present\n", "5400.5": "about 1h30m0s", "864000": "about 10 days",
		"1e30": "more than a year",
	} {
		f := cluster(t, 3, 2)
		f.members[1].publish(t, "troupe_data_damaged 1\ntroupe_member_state{state=\"damaged\"} 1")
		if seconds != "" {
			f.members[1].publish(t, diskFullMetric+" "+seconds)
		}
		if out := text(diagnose(f, testLimits)); !strings.Contains(out, want) {
			t.Errorf("want %q:\n%s", want, out)
		}
	}
}
