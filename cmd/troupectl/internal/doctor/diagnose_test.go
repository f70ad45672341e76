package doctor

import (
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/memberlist"
)

var testLimits = limits{lag: 1000, quotaPercent: 80, fsync: 32 * time.Millisecond,
	peerLatency: 50 * time.Millisecond, certificate: time.Hour, wait: 25 * time.Millisecond}

const fsyncs, roundTrips = "etcd_disk_wal_fsync_duration_seconds", "etcd_network_peer_round_trip_time_seconds"

// publish replaces the metrics that the page names.
func (s *sample) publish(t *testing.T, page string) {
	t.Helper()
	parsed, err := parseMetrics([]byte(page + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	merged := metrics{}
	maps.Copy(merged, s.metrics)
	maps.Copy(merged, parsed)
	s.metrics = merged
}

// histogram has a series for each of five peers.
func histogram(name string, slow, total int) string {
	page := "# TYPE " + name + " histogram\n"
	for i := range 5 {
		page += fmt.Sprintf("%s_bucket{To=\"a%d\",le=\"0.064\"} %d\n%[1]s_count{To=\"a%[2]d\"} %[4]d\n",
			name, i, total-slow, total)
	}
	return page
}

// cluster returns n voters, of which the first leads and only the first up are running.
func cluster(t *testing.T, n, up int) facts {
	t.Helper()
	f := facts{now: time.Unix(1000, 0)}
	page := histogram(fsyncs, 2, 10) + histogram(roundTrips, 1, 10) + "troupe_version{version=\"1\"} 1\n" +
		settingInfo + "{flag=\"max-learners\",value=\"1\"} 1\n"
	for i := range up {
		page += fmt.Sprintf("%s{Remote=\"a%d\"} 1\n", activePeers, i)
	}
	for i := range n {
		m := &member{ID: fmt.Sprint("a", i), Name: fmt.Sprint("m", i), endpoint: fmt.Sprint("e", i)}
		if f.members = append(f.members, m); i >= up {
			m.statusError, m.hash.err = "refused", "refused"
			continue
		}
		m.state = &state{version: "3.7.3", hasLeader: up > n/2, isLeader: i == 0 && up > n/2, committed: 5000,
			applied: 5000, revision: 70, size: 10, quota: 100}
		m.publish(t, page)
		m.earlier = sample{state: new(*m.state), metrics: m.metrics}
	}
	return f
}

func text(r report) string {
	var out strings.Builder
	r.write(&out)
	return out.String()
}

func TestDiagnose(t *testing.T) {
	publish := func(page string) func(*member) { return func(m *member) { m.publish(t, page) } }
	full := publish("troupe_store_disk_full 1")
	both := []alarm{{"a0", "CORRUPT"}, {"a0", "NOSPACE"}}
	for _, c := range []struct {
		change              func(*member)
		failed, want, never string
	}{
		{func(*member) {}, "", "No check failed", "not checked"},
		{func(m *member) { m.state.committed, m.state.applied = 9000, 9000 }, "", "No check failed", "behind"},
		{func(m *member) { m.state.applied = 10 }, "lag", "4990 entries", "remove"},
		{func(m *member) { m.sample, m.hash.err = sample{}, "x" }, "members", "connected to its peers", "remove"},
		{func(m *member) { m.sample, m.hash.err = sample{statusError: memberlist.NoEndpoint}, "x" }, "members",
			"early etcd 3.5", "never started"},
		{func(m *member) { m.readError = "stalled" }, "members quorum", "no margin", "remove"},
		{func(m *member) { m.metrics = nil }, "", "not checked [quota, disk, peers, version, backups, jobs, pauses]",
			"takes"},
		{func(m *member) { m.state.size, m.state.inUse = 80, 60 }, "quota", "compact --physical 70", "disarm"},
		{func(m *member) { m.state.alarms = both[:1] }, "alarms", "alarm disarm --corrupt", "remove"},
		{func(m *member) { m.state.alarms, m.hash.value = both, 1 }, "hash alarms", "member-a2.db --stale", "disarm"},
		{func(m *member) { m.state.alarms, m.hash.err = both, "x" }, "alarms", "Keep the alarm", "disarm"},
		{func(m *member) { m.state.revision, m.earlier.state.revision = 9, 9 }, "hash", "9 on m2", "member remove"},
		{func(m *member) { m.sample, m.hash.err, m.otherCluster = sample{}, "x", "c2" },
			"members", "connected to its peers", "remove"},
		{func(m *member) { m.Learner, m.Endpoints, m.hash.err, m.state.size = true, []string{"e2"}, "x", 90 },
			"quorum quota", "m2 cannot be defragmented", "e2 defrag"},
		{func(m *member) { m.Learner, m.state.size = true, 90 }, "quorum quota", "e2 defrag", "cannot"},
		{func(m *member) { m.Learner, m.state.quota = true, 5 }, "quorum quota configuration",
			"Restart it with --quota-backend-bytes=100", "compact"},
		{publish(settingInfo + `{flag="auto-compaction-mode",value="revision"} 1` + "\n" + settingInfo +
			`{flag="auto-compaction-retention",value="3600000000000"} 1`), "configuration",
			"automatic compaction never happens on m2", "CRITICAL"},
		{publish(settingInfo + `{flag="auto-compaction-mode",value="revision"} 1` + "\n" + settingInfo +
			`{flag="auto-compaction-retention",value="100000"} 1`), "", "No check failed", "never happens"},
		{func(m *member) { m.state.quota = 200 }, "configuration", "largest", "=100"},
		{func(m *member) { m.Name = "\x1b[2J\n"; full(m) }, "disk", "member add a2", "\x1b"},
		{func(m *member) { m.PeerURLs = []string{"\x1b"}; full(m) }, "disk", `\033`, "\x1b"},
		{func(m *member) { m.state.isLeader = true; m.publish(t, histogram(fsyncs, 10, 20)) },
			"disk", "troupectl --endpoints=e2 move-leader a0", "just now"},
		{publish(histogram(fsyncs, 4, 11)), "", "4 of 11 WAL fsyncs since its start took over 32ms, too few", "WARNING"},
		{publish(histogram(fsyncs, 12, 110)), "disk", "10 of 100 WAL fsyncs just now", "move-leader"},
		{publish(histogram(roundTrips, 6, 10)), "peers", "round trips to m0, m1", "CRITICAL"},
		{publish("troupe_raft_log_full 1"), "disk", "is full", "defrag"},
		{publish("troupe_raft_log_full 1"), "disk", "Free space", "compact"},
		{publish("troupe_store_disk_full 1"), "disk", "e0 member remove a2", "defrag"},
		{publish(`troupe_version{version="2"} 1`), "version", "troupe 2 on m2", "CRITICAL"},
		{publish(`troupe_tls_reload_failing{flag="cert-file"} 1`), "certificates", "reload --cert-file", "CRITICAL"},
		{publish(`troupe_tls_replaced_cas{flag="f"} 1`), "certificates", "still trusts a CA", "CRITICAL"},
		{publish(`troupe_tls_certificate_expiry_timestamp_seconds{flag="f"} 999`), "certificates", "expired", "WARNING"},
		{func(*member) {}, "", "but no member takes backups", "No problems"},
		{func(m *member) { m.metrics = nil }, "", "but not everything was checked", "No problems"},
		{publish("troupe_backup_interval_seconds 60"), "", "No problems found", "no member"},
		{publish("troupe_backup_interval_seconds 60\ntroupe_backup_age_seconds 200"), "backups", "overdue", "failed"},
	} {
		f := cluster(t, 3, 3)
		c.change(f.members[2])
		r := diagnose(f, testLimits)
		if out := text(r); strings.Join(r.checksWith(failed), " ") != c.failed || !strings.Contains(out, c.want) ||
			strings.Contains(out, c.never) {
			t.Errorf("want failed checks %q with %q and without %q:\n%s", c.failed, c.want, c.never, out)
		}
	}
}

func TestDiagnose_DiscardsHistoryOnlyIfThatMakesSpaceOrAfterABackup(t *testing.T) {
	for name, c := range map[string]struct {
		inUse             int64
		records           recordBytes
		want              string
		compacts, savesIt bool
	}{
		"new keys":     {100, recordBytes{All: 1000, Live: 990}, "the current keys take 99 B", false, false},
		"old values":   {100, recordBytes{All: 1000, Live: 300}, "Compact, which", true, false},
		"free pages":   {30, recordBytes{}, "keeps the history", false, false},
		"not measured": {100, recordBytes{}, "not known how much", true, true},
	} {
		f := cluster(t, 3, 3)
		f.records = c.records
		for _, m := range f.members {
			m.state.size, m.state.inUse = 100, c.inUse
			m.state.alarms = []alarm{{"a0", "NOSPACE"}}
		}
		fix, commands := (&diagnosis{facts: f, limits: testLimits}).reclaim(f.members)
		if !strings.Contains(fix, c.want) || strings.Contains(strings.Join(commands, "\n"), " compact ") != c.compacts ||
			strings.Contains(commands[0], "snapshot save") != c.savesIt {
			t.Errorf("%s: %s\n%q", name, fix, commands)
		}
	}
}

func TestDiagnose_AdvisesDeletingOnlyWhereItCanHelpAFullDisk(t *testing.T) {
	const database, wal = "troupe_store_disk_full 1", "troupe_raft_log_full 1"
	const both = database + "\n" + wal
	for name, c := range map[string]struct {
		full            []string // by member; the advice is for the last
		stalled         bool
		digOut, replace bool
	}{
		"sole member":         {full: []string{database}, digOut: true},
		"sole member's WAL":   {full: []string{both}},
		"one of two":          {full: []string{"", database}, digOut: true},
		"one of three":        {full: []string{"", "", database}, replace: true},
		"one of three, WAL":   {full: []string{"", "", both}, stalled: true, replace: true},
		"two of three":        {full: []string{"", database, database}, digOut: true},
		"two of three, WAL":   {full: []string{"", database, both}},
		"two of three, stall": {full: []string{"", database, database}, stalled: true},
		"all":                 {full: []string{database, database, database}, digOut: true},
	} {
		f := cluster(t, len(c.full), len(c.full))
		for i, page := range c.full {
			f.members[i].publish(t, page)
		}
		m := f.members[len(c.full)-1]
		if c.stalled {
			m.readError = "stalled"
		}
		fix, commands := (&diagnosis{facts: f}).freeDisk(m)
		out := fix + strings.Join(commands, "\n")
		for words, want := range map[string]bool{
			"Free space": true, "delete": c.digOut, "compact": c.digOut, "remove": c.replace,
			m.endpoint + " compact --physical current": c.digOut, "e0 member remove " + m.ID: c.replace,
		} {
			if strings.Contains(out, words) != want {
				t.Errorf("%s: want %q to be advised: %v\n%s", name, words, want, out)
			}
		}
	}
}

func TestDiagnose_DoesNotAdviseStartingAMemberThatRuns(t *testing.T) {
	for _, c := range []struct {
		signs       signs
		want, never string
	}{
		{signs{}, "Start it.", "running"},
		{signs{silent: true}, "stalled or cut off", "Start it."},
		{signs{clientTLS: true}, "name its addresses", "remove"},
		{signs{peerPort: "p answers"}, "Check the route", "remove"},
		{signs{otherCluster: "c2"}, "answers as cluster c2", "is down"},
		{signs{otherMember: "b1"}, "member add m2 --learner", "is down"},
		{signs{otherMember: "a0"}, "was not reached", "remove"},
		{signs{otherCluster: "c2"}, "correct that and stop nothing", "Stop it"},
		{signs{waiting: "this member needs m1"}, "is running but waits: this member needs m1", "remove"},
	} {
		f := cluster(t, 3, 2)
		f.members[2].signs, f.members[2].Endpoints = c.signs, []string{"e2"}
		if out := text(diagnose(f, testLimits)); !strings.Contains(out, c.want) || strings.Contains(out, c.never) {
			t.Errorf("%+v: want %q without %q:\n%s", c.signs, c.want, c.never, out)
		}
	}
}

func TestDiagnose_AdviceWithoutAMemberListFitsTheCause(t *testing.T) {
	for want, s := range map[string]signs{
		"say above what they need": {unreached: true, waiting: "this member needs a restore"},
		"each endpoint reports":    {unreached: true},
		"Check the credentials":    {},
	} {
		f := cluster(t, 2, 0)
		f.listError, f.members[0].unreached, f.members[1].signs = "no list", true, s
		if out := text(diagnose(f, testLimits)); !strings.Contains(out, want) || strings.Contains(out, "TLS") {
			t.Errorf("want %q and nothing about TLS:\n%s", want, out)
		}
	}
}

// Covers every split of up to five members into two hashes, with any number of them down, with and without a learner.
func TestDiagnose_RemovesNobodyWhileHashesDiffer(t *testing.T) {
	for n := 2; n <= 5; n++ {
		for up := range n + 1 {
			for bits := range 2 << up {
				f := cluster(t, n, up)
				f.members[1].Learner = bits&1 == 1
				for i, m := range f.members[:up] {
					m.hash.value = uint32(bits >> (i + 1) & 1)
				}
				out := text(diagnose(f, testLimits))
				if len(f.hashGroups()) > 1 && (strings.Contains(out, "member remove") || strings.Count(out, "snapshot save") != 2) {
					t.Fatalf("want both sides saved and nobody removed:\n%s", out)
				}
			}
		}
	}
}

func TestDiagnose_Damage(t *testing.T) {
	for _, c := range []struct{ page, failed, want string }{
		{lastCheckMetric + " 259200", "", "last full check of the database: m2 at 1970-01-04T00:00:00Z"},
		{lastCheckMetric + " 1", "damage", "has not completed a check"},
		{"troupe_damaged_files_kept 1", "damage", "keeps its damaged files aside"},
		{`troupe_member_state{state="detached"} 1`, "damage", "e2 snapshot save member-a2.db --stale"},
	} {
		f := cluster(t, 3, 3)
		f.now = f.now.Add(checkAgeMax)
		f.members[2].publish(t, "troupe_data_damaged 0\n"+c.page)
		r := diagnose(f, testLimits)
		if strings.Join(r.checksWith(failed), " ") != c.failed || !strings.Contains(text(r), c.want) {
			t.Errorf("%+v:\n%s", c, text(r))
		}
	}
}

func TestHashesOfDifferentCompactionsAreNotCompared(t *testing.T) {
	hashes := []hash{{value: 1, compacted: 5}, {value: 2, compacted: 9}, {err: "denied"}, {value: 2, compacted: 9}}
	if n := keepComparable(hashes); n != 2 || !hashes[0].transient() || slices.ContainsFunc(hashes[1:], hash.transient) {
		t.Errorf("%d comparable in %v", n, hashes)
	}
}

func TestQuote(t *testing.T) {
	for _, word := range []string{"", "a b", "it's", "$(echo x)`echo y`", `\"*~#;`, "http://[::1]:2379", "a\n"} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf '<%s>' "+shellword.Quote(word)).Output()
		if err != nil || string(out) != "<"+word+">" {
			t.Errorf("%q became %q: %v", word, out, err)
		}
	}
}

func TestDiagnose_AdvisesNoChangeOfMembersWithoutAQuorum(t *testing.T) {
	publish := func(page string) func(*member) { return func(m *member) { m.publish(t, page) } }
	change := regexp.MustCompile(`member (remove|add|promote|update)|(?i:remove it|replace it\b|promote|add a third)`)
	for name, trouble := range map[string]func(*member){
		"none":          func(*member) {},
		"full disk":     publish("troupe_store_disk_full 1"),
		"full WAL":      publish("troupe_raft_log_full 1"),
		"damaged":       publish("troupe_data_damaged 1"),
		"only votes":    publish("troupe_data_damaged 1\ntroupe_member_state{state=\"damaged\"} 1"),
		"over quota":    func(m *member) { m.state.size = 100 },
		"learner":       func(m *member) { m.Learner = true },
		"other cluster": func(m *member) { m.otherCluster = "c2" },
	} {
		for _, size := range []struct{ members, up int }{{2, 1}, {3, 1}, {4, 2}, {5, 2}} {
			for _, noticed := range []bool{false, true} {
				f := cluster(t, size.members, size.up)
				for _, m := range f.members {
					m.Endpoints = []string{m.endpoint}
					if m.reachable() && !noticed {
						m.state.hasLeader = true
						m.readError = "timed out"
					}
				}
				trouble(f.members[0])
				if out := text(diagnose(f, testLimits)); change.MatchString(out) || !strings.Contains(out, "no quorum") {
					t.Errorf("%s, with %+v:\n%s", name, size, out)
				}
			}
		}
	}
}
