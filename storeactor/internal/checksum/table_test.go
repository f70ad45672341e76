package checksum

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// Released databases hold sums of these numbers. With others, every member would report damage after an upgrade.
func TestOf_NeverChanges(t *testing.T) {
	crc := Of([]byte("key"), []byte("value"))
	if crc != 0x33440e2d || crc.Term() != 0xa0d6d3805be4cfd2 {
		t.Errorf("CRC %#x, term %#x", crc, crc.Term())
	}
	if Of([]byte("keyv"), []byte("alue")) == crc {
		t.Error("the border between key and value does not count")
	}
}

func TestTable_AgreesWithAMap(t *testing.T) {
	for seed, spread := range []Position{{3000, 2}, {1 << 24, 4}, {4, 3000}, {200, 400}} {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		draw := func() Position { return Position{random.Uint64N(spread.main), random.Uint64N(spread.minor)} }
		table, want := new(Table), map[Position]CRC{}
		var sum Sum
		for range 20 {
			before, wantBefore := table, maps.Clone(want)
			stored := slices.SortedFunc(maps.Keys(want), Position.compare)
			var edits []Edit
			for range random.IntN(2 << random.IntN(11)) {
				e := Edit{Position: draw(), CRC: CRC(random.Uint32()), Delete: random.IntN(3) == 0}
				if len(stored) > 0 && random.IntN(2) == 0 {
					e.Position = stored[random.IntN(len(stored))]
				}
				edits = append(edits, e)
				want[e.Position] = e.CRC
				if e.Delete {
					delete(want, e.Position)
				}
			}
			var added Sum
			table, added = table.With(edits)
			sum += added
			mustHold(t, before, wantBefore, draw())
			if mustHold(t, table, want, draw()) != sum {
				t.Fatal("the sum is wrong")
			}
		}
	}
}

// mustHold compares lookups, and a scan from probe on. It returns the sum that the table should have.
func mustHold(t *testing.T, table *Table, want map[Position]CRC, probe Position) (sum Sum) {
	t.Helper()
	probe.minor &^= 1
	_, stored := want[probe]
	if _, found := table.Find(probe); found != stored {
		t.Fatalf("%v is found: %v", probe, found)
	}
	from := proto.Version{Main: probe.Revision(), Sub: proto.SubRevision(probe.minor / 2)}
	c := table.From(schema.AppendVersionKey(nil, from))
	for _, p := range slices.SortedFunc(maps.Keys(want), Position.compare) {
		sum += want[p].Term()
		if crc, found := table.Find(p); !found || crc != want[p] {
			t.Fatalf("%v is missing or wrong", p)
		}
		if p.less(probe) {
			continue
		}
		if !c.Before(nil) || c.Position() != p || c.CRC() != want[p] {
			t.Fatalf("the scan misses %v", p)
		}
		c.Next()
	}
	if c.Before(nil) {
		t.Fatalf("the scan goes on to %v", c.Position())
	}
	return sum
}

func TestTable_TakesAtMostEightBytesForEachVersion(t *testing.T) {
	table := new(Table)
	for _, deleting := range []bool{false, true} { // small commits, then a compaction that leaves a tenth
		for first := uint64(0); first < 100_000; first += 250 {
			var edits []Edit
			for main := first; main < first+250; main++ {
				if !deleting || main%10 != 0 {
					edits = append(edits, Edit{Position: Position{main: main}, Delete: deleting})
				}
			}
			table, _ = table.With(edits)
		}
		bytes, versions := cap(table.chunks)*int(unsafe.Sizeof(chunk{})), 0
		for _, c := range table.chunks {
			bytes += cap(c.entries) * len(entry{})
			versions += len(c.entries)
		}
		t.Logf("%d bytes for %d versions", bytes, versions)
		if bytes > 8*versions {
			t.Fail()
		}
	}
}

func TestIsTerm_TellsOneRecordFromTwo(t *testing.T) {
	for _, c := range []CRC{0, 1, 0x12345678, 0xffffffff} {
		if !c.Term().IsTerm() || (c.Term() + CRC(77).Term()).IsTerm() {
			t.Errorf("wrong for %#x", c)
		}
	}
}
