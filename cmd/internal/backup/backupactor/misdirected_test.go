package backupactor

import (
	"fmt"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/proto"
)

// manualChain is a chain that is written object by object, and has a misdirected segment far beyond its end.
type manualChain struct {
	t      *testing.T
	backup continuous.Backup
	head   *continuous.Header
}

const manualChainName = "c1-0001"

func newMisdirectedChain(t *testing.T, last proto.Index, elapsed time.Duration) *manualChain {
	c := &manualChain{t: t, backup: continuous.Backup{Store: &storetest.Memory{}}}
	c.create(continuous.Header{Name: continuous.SegmentName(manualChainName, 21), Previous: "in another store",
		Segment: &continuous.Segment{Number: 21, After: last, Last: last,
			Run: &continuous.RunHeader{First: 1, ElapsedMillis: elapsed.Milliseconds()}}})
	return c
}

func (c *manualChain) create(h continuous.Header) *continuous.Header {
	h.Series = "s"
	object, err := continuous.NewBuilder(nil).Seal(h)
	if err == nil {
		err = c.backup.Store.Create(c.t.Context(), h.Name, object.Data)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return object.Header
}

func (c *manualChain) addSegment(last proto.Index, elapsed time.Duration) {
	h := continuous.Header{Segment: &continuous.Segment{Number: 1, Last: last,
		Run: &continuous.RunHeader{First: 1, ElapsedMillis: elapsed.Milliseconds()}}}
	if c.head != nil {
		h.Previous, h.Segment.Number, h.Segment.After = c.head.Checksum, c.head.Segment.Number+1, c.head.Segment.Last
	}
	h.Name = continuous.SegmentName(manualChainName, h.Segment.Number)
	c.head = c.create(h)
}

// addBase adds a base at the head.
func (c *manualChain) addBase() {
	s := c.head.Segment
	id := continuous.NewBaseID(scriptStart.Add(time.Duration(s.Run.ElapsedMillis) * time.Millisecond))
	part := c.create(continuous.Header{Name: continuous.PartName(manualChainName, id, 1)})
	c.create(continuous.Header{Name: continuous.BaseName(manualChainName, id), Previous: part.Checksum,
		Base: &continuous.Base{At: continuous.RestorePoint{Index: s.Last}, Parts: 1, Segment: s.Number,
			SegmentChecksum: c.head.Checksum, ElapsedMillis: s.Run.ElapsedMillis}})
}

func (c *manualChain) tail() *continuous.Tail {
	t, err := c.backup.Tail(c.t.Context(), manualChainName)
	if err != nil {
		c.t.Fatal(err)
	}
	return t
}

// planAsOldChain returns what a member of a later chain, whose end is at an index, deletes of the chain.
func (c *manualChain) planAsOldChain(member *core, second int64, last proto.Index) continuous.Pruning {
	base := &continuous.Header{Checksum: "later", Base: &continuous.Base{At: continuous.RestorePoint{Index: last}}}
	member.now, member.policyConfirmed = time.Unix(second, 0), time.Unix(second, 0)
	member.headClock.zero = member.now
	member.maintenance = &maintenance{listed: member.now, joined: []chainRef{{manualChainName, "s"}},
		chain: &continuous.Tail{Chain: &continuous.Chain{}},
		head:  &continuous.Header{Segment: &continuous.Segment{Last: last}}, newest: base}
	member.pruneOldChains([]*continuous.Tail{c.tail()})
	return member.maintenance.running.(prune).plans[0]
}

func TestPruning_MisdirectedSegmentDoesNotAgeBases(t *testing.T) {
	chain := newMisdirectedChain(t, 500, time.Hour)
	chain.addSegment(10, time.Second)
	chain.addBase()
	chain.addSegment(20, 2*time.Second)
	chain.addBase()

	writer := newCore(Settings{Retention: 10 * time.Second})
	writer.now, writer.policyConfirmed = time.Unix(1, 0), time.Unix(1, 0)
	writer.maintenance = &maintenance{listed: writer.now}
	writer.headClock.zero = writer.now.Add(-2 * time.Second)
	if tail := chain.tail(); len(writer.planPruning(tail, writer.elapsedIn(tail)).Bases) > 0 {
		t.Errorf("the writer deletes a base after %v, by its count", writer.elapsed())
	}

	other := newCore(Settings{Retention: 10 * time.Second})
	if p := chain.planAsOldChain(other, 1, 30); len(p.Bases) > 0 {
		t.Errorf("a member of another chain deletes %v at once", p.Bases)
	}
	if p := chain.planAsOldChain(other, 11, 30); len(p.Bases) != 1 {
		t.Errorf("after the retention it deletes %v, want the first base", p.Bases)
	}
}

func TestPruning_ChainThatGrowsBelowAMisdirectedSegmentStays(t *testing.T) {
	for _, c := range []struct {
		// The old chain gets a segment that ends at grown 5 s after it was first seen, and the current one ends at last.
		grown, last proto.Index
		// expires is the first second at which it is deleted, or 0.
		expires int64
	}{{grown: 20, last: 30, expires: 15}, {grown: 40, last: 30}} {
		t.Run(fmt.Sprintf("to %d", c.grown), func(t *testing.T) {
			chain := newMisdirectedChain(t, 5, time.Second)
			chain.addSegment(10, time.Second)
			chain.addBase()
			member := newCore(Settings{Retention: 10 * time.Second})
			for second := range int64(30) {
				if second == 5 {
					chain.addSegment(c.grown, 6*time.Second)
				}
				want := c.expires > 0 && second >= c.expires
				if got := chain.planAsOldChain(member, second, c.last).All; got != want {
					t.Fatalf("second %d: deleted = %t, want %t", second, got, want)
				}
			}
		})
	}
}

func TestPruning_ChainThatGrowsAfterThePlanStays(t *testing.T) {
	for _, grows := range []bool{false, true} {
		chain := &manualChain{t: t, backup: continuous.Backup{Store: &storetest.Memory{}}}
		chain.addSegment(10, time.Second)
		chain.addBase()
		member := newCore(Settings{Retention: 10 * time.Second})
		chain.planAsOldChain(member, 0, 30)
		plan := chain.planAsOldChain(member, 10, 30)
		if plan.Successor = nil; grows {
			chain.addSegment(40, 2*time.Second)
		}
		if err := chain.backup.Prune(t.Context(), plan); err != nil || (len(chain.tail().Bases) == 1) != grows {
			t.Errorf("grows = %t: %v, and the bases are %v", grows, err, chain.tail().Bases)
		}
	}
}
