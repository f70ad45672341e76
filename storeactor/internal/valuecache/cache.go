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
	// cacheValueShare is the share of the cache one value may take; a larger one is read from the file. In the default
	// cache of 16 MiB, the largest default request of 1.5 MiB still fits.
	cacheValueShare = 10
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
// It never holds more than its bound. Readers and the sweep keep it at its target, which leaves space for new writes.
type Cache struct {
	table atomic.Pointer[cacheTable]
	// bound is shared with the cache's successors, so that a Limit during a replacement is not lost.
	bound *atomic.Int64
	// hand is the slot the sweep goes on with. If several goroutines move it, some slots are merely visited twice.
	hand atomic.Int64
}

// New returns an empty cache of at most max bytes.
func New(max int64) *Cache {
	bound := new(atomic.Int64)
	bound.Store(max)
	return newCache(bound)
}

// Successor returns an empty cache that shares its bound with c.
func (c *Cache) Successor() *Cache { return newCache(c.bound) }

func newCache(bound *atomic.Int64) *Cache {
	c := &Cache{bound: bound}
	c.table.Store(&cacheTable{slots: make([]cacheSlot, cacheSlotsMin)})
	return c
}

// Limit sets the bound, drops the values that exceed it, and returns the bytes that are left. Any goroutine.
func (c *Cache) Limit(bytes int64) (held int64) {
	c.bound.Store(max(bytes, 0))
	return c.trim(c.bound.Load())
}

// trim drops values until the cache is within a bound, and returns the bytes that are left. The hand's first lap
// spares the values in use. The second does not, because readers could mark them again for ever.
func (c *Cache) trim(bound int64) (held int64) {
	t := c.table.Load()
	if held := t.bytes.Load(); held <= bound {
		return held
	}
	lap := int64(len(t.slots))
	hand := c.hand.Load()
	for step := int64(0); step < 2*lap && t.bytes.Load() > bound; step++ {
		hand = (hand + 1) & (lap - 1)
		slot := &t.slots[hand]
		if value := slot.Load(); value != nil && (step >= lap || !value.used.Swap(false)) {
			t.evict(value, slot)
		}
	}
	c.hand.Store(hand)
	return t.bytes.Load()
}

// target leaves space for the largest value that fits.
func target(bound int64) int64 { return bound - bound/cacheValueShare }

// Keep takes a value just written, if there is space. Otherwise readers find it in `recent` until the database has it.
func (c *Cache) Keep(v proto.Version, encoded []byte) { c.add(v, encoded, c.bound.Load()) }

// Fill takes a value that a reader has read from the database, if there is space. Any goroutine.
func (c *Cache) Fill(v proto.Version, encoded []byte) { c.add(v, encoded, target(c.bound.Load())) }

// Displaceable is how much one read may put in the place of other values: as much as the largest value that fits. So
// what is read again and again enters a full cache, and a single long list does not empty it.
func (c *Cache) Displaceable() int64 { return c.bound.Load() / cacheValueShare }

// MakeRoom drops what must go for a Fill of that value, unless the value costs more than the read may still displace.
// It returns what the read may displace afterwards. Any goroutine.
func (c *Cache) MakeRoom(encoded []byte, displaceable int64) int64 {
	cost := Cost(encoded)
	others := target(c.bound.Load()) - cost
	if cost > displaceable || c.Bytes() <= others {
		return displaceable
	}
	c.trim(max(others, 0))
	return displaceable - cost
}

func (c *Cache) add(v proto.Version, encoded []byte, limit int64) {
	t, cost := c.table.Load(), Cost(encoded)
	bound := c.bound.Load()
	if len(encoded) == 0 || cost > bound/cacheValueShare {
		return
	}
	if t.bytes.Add(cost) > limit {
		t.bytes.Add(-cost)
		return
	}
	t.place(&cachedValue{version: v, encoded: encoded})
	if now := c.bound.Load(); now < limit && t.bytes.Load() > now {
		c.Retire(v) // a Limit has lowered the bound meanwhile, and may have missed this value
	}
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
	t, target := c.table.Load(), target(c.bound.Load())
	hand := c.hand.Load()
	for budget := values * cacheSweepEmptySlots; budget > 0 && t.bytes.Load() > target; budget-- {
		hand = (hand + 1) & int64(len(t.slots)-1)
		slot := &t.slots[hand]
		if value := slot.Load(); value != nil {
			if budget -= cacheSweepEmptySlots; !value.used.Swap(false) {
				t.evict(value, slot)
			}
		}
	}
	c.hand.Store(hand)
}

// DropUnread drops values that were not read since the previous call, until the cache holds at most keptBytes. It
// visits each slot at most once, so values that are read between any two calls all stay. Store's turn only.
func (c *Cache) DropUnread(keptBytes int64) {
	t, hand := c.table.Load(), c.hand.Load()
	for step := 0; step < len(t.slots) && t.bytes.Load() > keptBytes; step++ {
		hand = (hand + 1) & int64(len(t.slots)-1)
		slot := &t.slots[hand]
		if value := slot.Load(); value != nil && !value.used.Swap(false) {
			t.evict(value, slot)
		}
	}
	c.hand.Store(hand)
}

// GrowFor makes two slots for each key, as far as the bound can fill them. What readers add to the old table meanwhile
// is dropped with it. The table never shrinks, or a bound that goes up and down would rebuild it each time. Store's
// turn only.
func (c *Cache) GrowFor(keys int) {
	old, slots := c.table.Load(), min(2*int64(keys), c.bound.Load()/cacheBytesPerSlot)
	if slots <= int64(len(old.slots)) {
		return
	}
	t := &cacheTable{slots: make([]cacheSlot, 1<<bits.Len64(uint64(slots-1)))}
	for i := range old.slots {
		if value := old.slots[i].Load(); value != nil && t.bytes.Load()+Cost(value.encoded) <= c.bound.Load() {
			t.bytes.Add(Cost(value.encoded))
			t.place(value)
		}
	}
	c.table.Store(t)
	c.trim(c.bound.Load()) // a Limit during the copy has trimmed only the old table
}

// Bytes is what the cache counts against its bound.
func (c *Cache) Bytes() int64 { return c.table.Load().bytes.Load() }
