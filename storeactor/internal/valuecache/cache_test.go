package valuecache

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"troupe/proto"
)

func versionNumber(i int) proto.Version {
	return proto.Version{Main: proto.Revision(i / 3), Sub: proto.SubRevision(i % 3)}
}

func valueNumber(i int) []byte { return fmt.Appendf(nil, "%0100d", i) }

// Readers fill and read while the store writes, retires, sweeps and grows the table.
func TestCache_CountsExactlyUnderConcurrentUse(t *testing.T) {
	const versions = 20_000
	c := New(1 << 20)
	var readers sync.WaitGroup
	for reader := range 3 {
		readers.Go(func() {
			for n := range 2 * versions {
				i := (n + reader) / 2 * 7 % versions
				if got := c.Load(versionNumber(i)); got == nil {
					c.Fill(versionNumber(i), valueNumber(i))
				} else if !bytes.Equal(got, valueNumber(i)) {
					t.Errorf("version %d has the value %s", i, got)
				}
			}
		})
	}
	for i := range versions {
		c.Keep(versionNumber(i), valueNumber(i))
		c.Retire(versionNumber(i / 2))
		c.GrowFor(i)
		c.Sweep(2)
	}
	readers.Wait()
	table, held := c.table.Load(), int64(0)
	for i := range table.slots {
		if value := table.slots[i].Load(); value != nil {
			held += Cost(value.encoded)
		}
	}
	if counted := table.bytes.Load(); counted != held || held == 0 || held > c.Max {
		t.Errorf("the cache counts %d bytes and holds %d", counted, held)
	}
}

// Ten times as many values as fit are written. One is read all the time.
func TestCache_KeepsWhatIsReadAndWhatIsNew(t *testing.T) {
	const versions = 10_000
	for name, max := range map[string]int64{"few bytes": 64 << 10, "few slots": 1 << 30} {
		c := New(max)
		for i := range versions {
			c.Keep(versionNumber(i), valueNumber(i))
			if value, _ := c.table.Load().find(versionNumber(i)); value == nil || c.Load(versionNumber(0)) == nil {
				t.Fatalf("%s: after write %d, it or the value in use is missing", name, i)
			}
			c.Sweep(4)
		}
	}
}

func TestCache_KeepsItsValuesWhenItGrows(t *testing.T) {
	const versions = cacheSlotsMin / 8
	c := New(1 << 20)
	for i := range versions {
		c.Keep(versionNumber(i), valueNumber(i))
	}
	if c.GrowFor(1 << 30); len(c.table.Load().slots) != 1<<20/cacheBytesPerSlot {
		t.Errorf("%d slots", len(c.table.Load().slots))
	}
	for i := range versions {
		if got := c.Load(versionNumber(i)); !bytes.Equal(got, valueNumber(i)) {
			t.Errorf("version %d has the value %q", i, got)
		}
	}
}
