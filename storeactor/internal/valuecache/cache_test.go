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
					c.MakeRoom(valueNumber(i), c.Displaceable())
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
	if counted := table.bytes.Load(); counted != held || held == 0 || held > c.bound.Load() {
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

func TestCache_DropUnreadKeepsWhatIsReadBetweenItsCalls(t *testing.T) {
	const versions, read = cacheSlotsMin / 8, 10
	c := New(1 << 30)
	for i := range versions {
		c.Keep(versionNumber(i), valueNumber(i))
	}
	all := c.Bytes()
	if c.DropUnread(all); c.Bytes() != all {
		t.Fatalf("%d of %d bytes are left, although all may stay", c.Bytes(), all)
	}
	for round := range 3 {
		for i := range read {
			if c.Load(versionNumber(i)) == nil {
				t.Fatalf("round %d: value %d was dropped, although it is read", round, i)
			}
		}
		if c.DropUnread(0); c.Load(versionNumber(read)) != nil {
			t.Fatalf("round %d: an unread value stays", round)
		}
	}
	if c.DropUnread(0); c.Bytes() != 0 {
		t.Errorf("%d bytes stay after the reads have ended", c.Bytes())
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

func TestCache_LimitDropsUnreadValuesFirstAndCanRiseAgain(t *testing.T) {
	const versions = 100
	cost := Cost(valueNumber(0))
	c := New(1 << 20)
	fill := func() {
		for i := range versions {
			c.Keep(versionNumber(i), valueNumber(i))
		}
	}
	fill()
	c.Load(versionNumber(7))
	for _, step := range []struct{ limit, held int64 }{{1 << 30, versions * cost}, {20*cost + 1, 20 * cost}} {
		if held := c.Limit(step.limit); held != step.held {
			t.Errorf("limit %d: %d bytes are held, want %d", step.limit, held, step.held)
		}
	}
	if c.Load(versionNumber(7)) == nil {
		t.Error("the value in use was dropped")
	}
	for _, limit := range []int64{0, -1} {
		held := c.Limit(limit)
		fill()
		if held != 0 || c.Bytes() != 0 {
			t.Errorf("limit %d: %d bytes are held, and %d after writes", limit, held, c.Bytes())
		}
	}
	c.Limit(4 << 20)
	c.GrowFor(1 << 30)
	fill()
	if slots := len(c.table.Load().slots); c.Bytes() != versions*cost || slots != 4<<20/cacheBytesPerSlot {
		t.Errorf("after a rise: %d bytes in %d slots", c.Bytes(), slots)
	}
}

func TestCache_SuccessorFollowsALimitOnItsPredecessor(t *testing.T) {
	old := New(1 << 20)
	next := old.Successor()
	old.Limit(0)
	next.Keep(versionNumber(1), valueNumber(1))
	if next.Bytes() != 0 {
		t.Errorf("%d bytes are held", next.Bytes())
	}
}

// The bound goes up and down, and ends at 0, while a reader fills and the store writes, sweeps and grows the table.
func TestCache_LimitHoldsUnderConcurrentUse(t *testing.T) {
	const versions = 2_000
	for range 20 {
		c := New(1 << 20)
		var users sync.WaitGroup
		users.Go(func() {
			for i := range versions {
				c.Fill(versionNumber(versions+i), valueNumber(versions+i))
				c.Load(versionNumber(i))
			}
		})
		users.Go(func() {
			for i := range versions {
				c.Keep(versionNumber(i), valueNumber(i))
				c.GrowFor(4 * i)
				c.Sweep(2)
			}
		})
		for i := range versions {
			c.Limit(1 << (10 + i%12))
		}
		c.Limit(0)
		users.Wait()
		if c.Bytes() != 0 {
			t.Fatalf("%d bytes are held", c.Bytes())
		}
	}
}

// read does with the values what a list does, and returns how many were missing.
func read(c *Cache, first, count int, value []byte) (missing int) {
	displaceable := c.Displaceable()
	for i := first; i < first+count; i++ {
		if c.Load(versionNumber(i)) == nil {
			missing++
			displaceable = c.MakeRoom(value, displaceable)
			c.Fill(versionNumber(i), value)
		}
	}
	return missing
}

func TestCache_WhatIsReadAgainAndAgainEntersAFullCache(t *testing.T) {
	const bound, others = 1 << 20, 100_000
	for _, size := range []struct{ values, bytes, reads int }{{1, bound/10 - cachedValueBytes, 1}, {500, 1000, 20}} {
		c := New(bound)
		c.GrowFor(others)
		read(c, 0, others, valueNumber(0))
		value := make([]byte, size.bytes)
		for range size.reads {
			read(c, others, size.values, value)
		}
		if missing := read(c, others, size.values, value); missing > size.values/50 || c.Bytes() > target(bound) {
			t.Errorf("%+v: %d values are missing, and %d bytes held", size, missing, c.Bytes())
		}
	}
}

func TestCache_ALongListDisplacesOnlyATenth(t *testing.T) {
	const bound, values = 1 << 20, 800
	c := New(bound)
	c.GrowFor(100 * values)
	value := make([]byte, 1000)
	read(c, 0, values, value)
	read(c, values, 10*values, value)
	missing := 0
	for i := range values {
		if c.Load(versionNumber(i)) == nil {
			missing++
		}
	}
	if missing > bound/10/len(value) {
		t.Errorf("%d of %d values were displaced", missing, values)
	}
}
