package archiveactor

import (
	"slices"
	"testing"
	"time"

	"troupe/cmd/internal/backup/archive"
)

func TestPruning_BaseThatAnotherMemberAddsDoesNotAgeAnEarlierChain(t *testing.T) {
	const name = "c1-0001"
	tail := &archive.Tail{Chain: &archive.Chain{Name: name, Series: "s", Head: &archive.Header{Checksum: "head",
		Segment: &archive.Segment{Run: &archive.RunHeader{ElapsedMillis: 5000}}}}}
	addBase := func(id string, elapsedMillis int64) {
		tail.Bases = append(tail.Bases, &archive.Header{Name: archive.BaseName(name, id), Checksum: id,
			Base: &archive.Base{ElapsedMillis: elapsedMillis}})
	}
	c := newCore(Settings{Retention: 10 * time.Second})
	expect := func(second int64, deleted ...string) {
		t.Helper()
		c.now, c.upkeep = time.Unix(second, 0), &upkeep{links: []link{{name, "s"}}}
		c.pruneOldChains([]*archive.Tail{tail})
		if got := c.upkeep.running.(prune).plans[0].Bases; !slices.Equal(got, deleted) {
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
