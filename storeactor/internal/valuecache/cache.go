// Package valuecache keeps the current values of keys in memory, within a bound. Readers take no lock.
package valuecache

import (
	"math/bits"
	"sync/atomic"

	"troupe/proto"
)

const (
	// cacheSweepEmptySlots empty slots count as one value in a sweep.
	cacheSweepEmptySlots = 64
	// cachedValueBytes is the size of a cachedValue.
	cachedValueBytes = 48
	// The cache has at least cacheSlotsMin slots, and at most about one for cacheBytesPerSlot of its bound. With
	// cacheProbes places for each value, about 1 % of the values find none free in a table that is half full.
	cacheSlotsMin     = 1024
	cacheBytesPerSlot = 128
	cacheProbes       = 4
	// cacheValueShare is the share of the cache one value may take; a larger one is read from the file.
	cacheValueShare = 16
)

// cachedValue is the encoded KeyValue of one version. A version's bytes never change, so all states share one cache.
type cachedValue struct {
	version proto.Version
	encoded []byte
	used    atomic.Bool // read since the sweep passed by
}

// Cost is what an encoded value counts for in the cache.
func Cost(encoded []byte) int64 { return int64(len(encoded)) + cachedValueBytes }

// cacheSlot holds one value or none.
type cacheSlot = atomic.Pointer[cachedValue]

// cacheTable is a hash table without locks, in which a version may be in one of cacheProbes slots.
type cacheTable struct {
	slots []cacheSlot // a power of two
	bytes atomic.Int64
}

// slot returns a version's slot for one probe. The first follows the revision, so the sweep meets values by age. The
// others are scattered, because the first slots fill up in runs.
func (t *cacheTable) slot(v proto.Version, probe int) *cacheSlot {
	const golden = 0x9e3779b97f4a7c15
	i := uint64(v.Main) + uint64(v.Sub)*golden
	if probe > 0 {
		i = (i*cacheProbes + uint64(probe)) * golden >> 32
	}
	return &t.slots[i&uint64(len(t.slots)-1)]
}

// find returns a version's value and its slot, or nil.
func (t *cacheTable) find(v proto.Version) (*cachedValue, *cacheSlot) {
	for probe := range cacheProbes {
		slot := t.slot(v, probe)
		if value := slot.Load(); value != nil && value.version == v {
			return value, slot
		}
	}
	return nil, nil
}

// place puts a value whose cost is counted into a free slot, or else in the place of a value that is not in use.
func (t *cacheTable) place(value *cachedValue) {
	for probe := range 2 * cacheProbes {
		slot := t.slot(value.version, probe%cacheProbes)
		old := slot.Load()
		if old != nil && probe >= cacheProbes && !old.used.Swap(false) {
			t.evict(old, slot)
			old = nil
		}
		if old == nil && slot.CompareAndSwap(nil, value) {
			return
		}
	}
	t.bytes.Add(-Cost(value.encoded))
}

func (t *cacheTable) evict(value *cachedValue, slot *cacheSlot) {
	if slot.CompareAndSwap(value, nil) {
		t.bytes.Add(-Cost(value.encoded))
	}
}

// Cache holds current values in memory. What it drops is in `recent` or in the database. A hand moves over the
// slots and drops what was not read since it last passed (second chance), so readers touch only atomic fields.
//
// It never holds more than Max. Readers and the sweep keep it at its target, which leaves space for new writes.
type Cache struct {
	table atomic.Pointer[cacheTable]
	Max   int64
	hand  int // the slot the sweep goes on with
}

// New returns an empty cache of at most max bytes.
func New(max int64) *Cache {
	c := &Cache{Max: max}
	c.table.Store(&cacheTable{slots: make([]cacheSlot, cacheSlotsMin)})
	return c
}

// target leaves space for the largest value that fits.
func (c *Cache) target() int64 { return c.Max - c.Max/cacheValueShare }

// Keep takes a value just written, if there is space. Otherwise readers find it in `recent` until the database has it.
func (c *Cache) Keep(v proto.Version, encoded []byte) { c.add(v, encoded, c.Max) }

// Fill takes a value that a reader has read from the database, if there is space. Any goroutine.
func (c *Cache) Fill(v proto.Version, encoded []byte) { c.add(v, encoded, c.target()) }

func (c *Cache) add(v proto.Version, encoded []byte, limit int64) {
	t, cost := c.table.Load(), Cost(encoded)
	if len(encoded) == 0 || cost > c.Max/cacheValueShare {
		return
	}
	if t.bytes.Add(cost) > limit {
		t.bytes.Add(-cost)
		return
	}
	t.place(&cachedValue{version: v, encoded: encoded})
}

// Load returns the cached bytes or nil. Any goroutine.
func (c *Cache) Load(v proto.Version) []byte {
	value, _ := c.table.Load().find(v)
	if value == nil {
		return nil
	}
	if !value.used.Load() {
		value.used.Store(true)
	}
	return value.encoded
}

// Retire drops a value that was replaced. If a reader of an older state adds it again, it is evicted like any other.
func (c *Cache) Retire(v proto.Version) {
	t := c.table.Load()
	if value, slot := t.find(v); value != nil {
		t.evict(value, slot)
	}
}

// Sweep examines up to so many values while the cache is over its target. Store's turn only.
func (c *Cache) Sweep(values int) {
	t, target := c.table.Load(), c.target()
	for budget := values * cacheSweepEmptySlots; budget > 0 && t.bytes.Load() > target; budget-- {
		c.hand = (c.hand + 1) & (len(t.slots) - 1)
		slot := &t.slots[c.hand]
		if value := slot.Load(); value != nil {
			if budget -= cacheSweepEmptySlots; !value.used.Swap(false) {
				t.evict(value, slot)
			}
		}
	}
}

// GrowFor makes two slots for each key, as far as the bound can fill them. What readers add to the old table meanwhile
// is dropped with it. Store's turn only.
func (c *Cache) GrowFor(keys int) {
	old, slots := c.table.Load(), min(2*int64(keys), c.Max/cacheBytesPerSlot)
	if slots <= int64(len(old.slots)) {
		return
	}
	t := &cacheTable{slots: make([]cacheSlot, 1<<bits.Len64(uint64(slots-1)))}
	for i := range old.slots {
		if value := old.slots[i].Load(); value != nil && t.bytes.Load()+Cost(value.encoded) <= c.Max {
			t.bytes.Add(Cost(value.encoded))
			t.place(value)
		}
	}
	c.table.Store(t)
}

// Bytes is what the cache counts against Max.
func (c *Cache) Bytes() int64 { return c.table.Load().bytes.Load() }
