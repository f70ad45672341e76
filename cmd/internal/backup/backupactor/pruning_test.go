package backupactor

import (
	"slices"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

func TestPruning_BaseThatAnotherMemberAddsDoesNotAgeAnEarlierChain(t *testing.T) {
	const name = "c1-0001"
	tail := &continuous.Tail{Chain: &continuous.Chain{Name: name, Series: "s", Head: &continuous.Header{Checksum: "head",
		Segment: &continuous.Segment{Run: &continuous.RunHeader{ElapsedMillis: 5000}}}}}
	addBase := func(id string, elapsedMillis int64) {
		tail.Bases = append(tail.Bases, &continuous.Header{Name: continuous.BaseName(name, id), Checksum: id,
			Base: &continuous.Base{ElapsedMillis: elapsedMillis}})
	}
	c := newCore(Settings{Retention: 10 * time.Second})
	expect := func(second int64, deleted ...string) {
		t.Helper()
		c.now, c.maintenance = time.Unix(second, 0), &maintenance{joined: []chainRef{{name, "s"}}}
		c.maintenance.listed, c.policyConfirmed = c.now, c.now
		c.pruneOldChains([]*continuous.Tail{tail})
		if got := c.maintenance.running.(prune).plans[0].Bases; !slices.Equal(got, deleted) {
			t.Errorf("at second %d, %v are deleted, want %v", second, got, deleted)
		}
	}
	addBase("first", 1000)
	addBase("second", 4000)
	expect(5)
	addBase("third", 11_000)
	expect(11)
	expect(13)
	expect(14, "first")
}

func TestPruning_ElapsedTimeThatGoesBackDoesNotAgeABase(t *testing.T) {
	tail := &continuous.Tail{Chain: &continuous.Chain{Name: "c1-0001"}}
	for _, b := range []struct {
		id     string
		millis int64
	}{{"idle", 28_000}, {"rejoined", 21_000}} {
		tail.Bases = append(tail.Bases, &continuous.Header{Name: continuous.BaseName(tail.Name, b.id), Checksum: b.id,
			Base: &continuous.Base{ElapsedMillis: b.millis}})
	}
	c := newCore(Settings{Retention: 6 * time.Second})
	c.now, c.policyConfirmed = time.Unix(1, 0), time.Unix(1, 0)
	c.maintenance = &maintenance{listed: c.now}
	if got := c.planPruning(tail, 33*time.Second).Bases; len(got) > 0 {
		t.Errorf("%v is deleted 5 s after the next base", got)
	}
	if got := c.planPruning(tail, 34*time.Second).Bases; !slices.Equal(got, []string{"idle"}) {
		t.Errorf("%v is deleted after the retention, want the first base", got)
	}
}

// Another member's base may have been completed after the listing, and begin at an earlier segment.
func TestPruning_ABaseThatExpiresAfterItsListingDeletesNothing(t *testing.T) {
	tail := &continuous.Tail{Chain: &continuous.Chain{Name: "c1-0001"}}
	tail.Bases = []*continuous.Header{{Name: continuous.BaseName(tail.Name, "only"), Checksum: "only",
		Base: &continuous.Base{ElapsedMillis: 1000, Segment: 3}}}
	for listed, want := range map[int64]uint64{2: 0, 8: 3} {
		c := newCore(Settings{Retention: 6 * time.Second})
		c.now, c.policyConfirmed = time.Unix(9, 0), time.Unix(9, 0)
		c.maintenance = &maintenance{listed: time.Unix(listed, 0)}
		if got := c.planPruning(tail, 9*time.Second).SegmentsBefore; got != want {
			t.Errorf("listed at second %d: the segments before %d are deleted, want %d", listed, got, want)
		}
	}
}

func TestPruning_AnEarlierChainWithoutSegmentsKeepsItsBase(t *testing.T) {
	const name = "c1-0001"
	tail := &continuous.Tail{Chain: &continuous.Chain{Name: name, Series: "s"}}
	tail.Bases = []*continuous.Header{{Name: continuous.BaseName(name, "only"), Checksum: "only",
		Base: &continuous.Base{}}}
	c := newCore(Settings{Retention: 10 * time.Second})
	c.now, c.policyConfirmed = time.Unix(1, 0), time.Unix(1, 0)
	c.maintenance = &maintenance{joined: []chainRef{{name, "s"}}, listed: c.now}
	c.pruneOldChains([]*continuous.Tail{tail})
	if plan := c.maintenance.running.(prune).plans[0]; plan.All || len(plan.Bases) > 0 {
		t.Errorf("the plan is %+v, want no deletion", plan)
	}
}

func TestPruning_TheDefaultRetentionSparesAChainThatHasLostItsRecord(t *testing.T) {
	const name = "c1-0001"
	tail := &continuous.Tail{Chain: &continuous.Chain{Name: name, Series: "s"}}
	for i, id := range []string{"first", "second", "third"} {
		tail.Bases = append(tail.Bases, &continuous.Header{Name: continuous.BaseName(name, id), Checksum: id,
			Base: &continuous.Base{ElapsedMillis: 1 + int64(i)*20_000}})
	}
	for _, isDefault := range []bool{true, false} {
		c := newCore(Settings{Retention: 10 * time.Second, DefaultRetention: isDefault})
		c.now, c.policyConfirmed = time.Unix(1, 0), time.Unix(1, 0)
		pass := &maintenance{joined: []chainRef{{name, "s"}}, listed: c.now}
		c.maintenance = pass
		c.pruneOldChains([]*continuous.Tail{tail})
		if job, _ := pass.running.(prune); (len(job.plans) > 0 && len(job.plans[0].Bases) > 0) == isDefault {
			t.Errorf("default retention %t: the plans are %+v", isDefault, job.plans)
		}
	}
}

// The other members may have got a longer retention since.
func TestPruning_AMemberWithoutAQuorumDeletesOnlyWhatHadExpiredBefore(t *testing.T) {
	tail := &continuous.Tail{Chain: &continuous.Chain{Name: "c1-0001"}}
	tail.Bases = []*continuous.Header{{Name: continuous.BaseName(tail.Name, "only"), Checksum: "only",
		Base: &continuous.Base{ElapsedMillis: 1000, Segment: 3}}}
	for confirmed, want := range map[int64]uint64{2: 0, 8: 3} {
		c := newCore(Settings{Retention: 6 * time.Second})
		c.now, c.policyConfirmed = time.Unix(9, 0), time.Unix(confirmed, 0)
		c.maintenance = &maintenance{listed: c.now}
		if got := c.planPruning(tail, 9*time.Second).SegmentsBefore; got != want {
			t.Errorf("confirmed at second %d: the segments before %d are deleted, want %d", confirmed, got, want)
		}
	}
}

func TestRetention_TheLongestCounts(t *testing.T) {
	const day = 24 * time.Hour
	unset := Retention{7 * day, true}
	for name, c := range map[string]struct {
		own, other       Retention
		recorded         time.Duration
		want, wantRecord time.Duration
	}{
		"a shorter one":               {Retention{Age: time.Minute}, Retention{Age: 30 * day}, 0, 30 * day, 30 * day},
		"no limit":                    {Retention{Age: day}, Retention{}, 0, 0, -time.Millisecond},
		"another member's default":    {Retention{Age: day}, unset, 0, 7 * day, day},
		"a flag that was removed":     {Retention{Age: day}, unset, 30 * day, 30 * day, 30 * day},
		"all members shorten it":      {Retention{Age: day}, Retention{Age: day}, 30 * day, day, day},
		"no member has ever set it":   {unset, unset, 0, 7 * day, 0},
		"another member has a longer": {unset, Retention{Age: 9 * day}, 0, 9 * day, 9 * day},
	} {
		core := newCore(Settings{Retention: c.own.Age, DefaultRetention: c.own.Default})
		core.policy.OtherRetentions, core.recordedRetention = []Retention{c.other}, c.recorded.Milliseconds()
		if got, record := core.retention(), core.retentionRecord(); got != c.want || record != c.wantRecord.Milliseconds() {
			t.Errorf("%s: the retention is %v, and the record %d ms", name, got, record)
		}
	}
}
