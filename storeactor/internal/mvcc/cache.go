package mvcc

import (
	"math/bits"
	"sync/atomic"

	"troupe/proto"
)

// cachedValue is the encoded KeyValue of one version. A version's bytes never change, so all states share one cache.
type cachedValue struct {
	version proto.Version
	encoded []byte
	used    atomic.Bool // read since the sweep passed by
}

// cacheCost is what an encoded value counts for in the cache.
func cacheCost(encoded []byte) int64 { return int64(len(encoded)) + cachedValueBytes }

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
	t.bytes.Add(-cacheCost(value.encoded))
}

func (t *cacheTable) evict(value *cachedValue, slot *cacheSlot) {
	if slot.CompareAndSwap(value, nil) {
		t.bytes.Add(-cacheCost(value.encoded))
	}
}

// valueCache holds current values in memory. What it drops is in `recent` or in the database. A hand moves over the
// slots and drops what was not read since it last passed (second chance), so readers touch only atomic fields.
//
// It never holds more than max. Readers and the sweep keep it at its target, which leaves space for new writes.
type valueCache struct {
	table atomic.Pointer[cacheTable]
	max   int64
	hand  int // the slot the sweep goes on with
}

func newValueCache(max int64) *valueCache {
	c := &valueCache{max: max}
	c.table.Store(&cacheTable{slots: make([]cacheSlot, cacheSlotsMin)})
	return c
}

// target leaves space for the largest value that fits.
func (c *valueCache) target() int64 { return c.max - c.max/cacheValueShare }

// keep takes a value just written, if there is space. Otherwise readers find it in `recent` until the database has it.
func (c *valueCache) keep(v proto.Version, encoded []byte) { c.add(v, encoded, c.max) }

// fill takes a value that a reader has read from the database, if there is space. Any goroutine.
func (c *valueCache) fill(v proto.Version, encoded []byte) { c.add(v, encoded, c.target()) }

func (c *valueCache) add(v proto.Version, encoded []byte, limit int64) {
	t, cost := c.table.Load(), cacheCost(encoded)
	if len(encoded) == 0 || cost > c.max/cacheValueShare {
		return
	}
	if t.bytes.Add(cost) > limit {
		t.bytes.Add(-cost)
		return
	}
	t.place(&cachedValue{version: v, encoded: encoded})
}

// load returns the cached bytes or nil. Any goroutine.
func (c *valueCache) load(v proto.Version) []byte {
	value, _ := c.table.Load().find(v)
	if value == nil {
		return nil
	}
	if !value.used.Load() {
		value.used.Store(true)
	}
	return value.encoded
}

// retire drops a value that was replaced. If a reader of an older state adds it again, it is evicted like any other.
func (c *valueCache) retire(v proto.Version) {
	t := c.table.Load()
	if value, slot := t.find(v); value != nil {
		t.evict(value, slot)
	}
}

// sweep examines up to so many values while the cache is over its target. Store's turn only.
func (c *valueCache) sweep(values int) {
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

// growFor makes two slots for each key, as far as the bound can fill them. What readers add to the old table meanwhile
// is dropped with it. Store's turn only.
func (c *valueCache) growFor(keys int) {
	old, slots := c.table.Load(), min(2*int64(keys), c.max/cacheBytesPerSlot)
	if slots <= int64(len(old.slots)) {
		return
	}
	t := &cacheTable{slots: make([]cacheSlot, 1<<bits.Len64(uint64(slots-1)))}
	for i := range old.slots {
		if value := old.slots[i].Load(); value != nil && t.bytes.Load()+cacheCost(value.encoded) <= c.max {
			t.bytes.Add(cacheCost(value.encoded))
			t.place(value)
		}
	}
	c.table.Store(t)
}

// SweepCache does one turn's share of the eviction.
func (m *Machine) SweepCache() {
	m.cache.growFor(m.keys)
	m.cache.sweep(cacheSweepValues + 4*m.out.puts)
}

// CacheBytes is the bound of the cache.
func (m *Machine) CacheBytes() int64 { return m.cache.max }
