package usage

import (
	"sync"
	"time"
)

// The dimensions of a table: its number of buckets, and the slots in each bucket. A name's hash selects its bucket.
const buckets, slots = 64, 8

// table counts the load of the busiest names (clients or key prefixes) in a fixed amount of memory. Each bucket uses
// the Space-Saving algorithm.
//
// A slot's rank is the weight (cost) of the calls that were counted in it. A new name takes the slot with the lowest
// rank, and inherits that rank. If it started from rank 0, a flood of names that each occur once would keep evicting a
// busy name before its second call. With the inherited rank, any name with over an eighth of its bucket's weight keeps
// a slot.
//
// The counts that are reported are not inherited. So they can be too low, but never include the calls of another name.
type table [buckets]bucket

type bucket struct {
	mu     sync.Mutex
	number int64 // the number of the current time window
	// hashes and ranks are stored apart from the other data of the slots, so that a search reads only two cache lines.
	hashes [slots]uint64
	ranks  [slots]int64
	// total counts all calls of the bucket, including the calls of evicted names.
	total   tally
	names   [slots]keptName
	tallies [slots]tally
}

func (t *table) record(now time.Duration, n name, c *Counts, partner name) {
	b := &t[n.hash%buckets]
	b.mu.Lock()
	b.advance(now)
	i := b.slotOf(n)
	b.ranks[i] += c.weight()
	b.tallies[i].current.record(c, partner)
	b.total.current.add(c)
	b.mu.Unlock()
}

// advance moves the bucket to the time window of now. That expires old counts, and resets the inherited ranks.
func (b *bucket) advance(now time.Duration) {
	if int64(now/window) <= b.number {
		return
	}
	b.number = int64(now / window)
	b.total.advance(now)
	for i := range b.tallies {
		b.tallies[i].advance(now)
		b.ranks[i] = b.tallies[i].previous.weight()
	}
}

func (b *bucket) slotOf(n name) int {
	lowest := 0
	for i := range slots {
		if b.hashes[i] == n.hash {
			return i
		}
		if b.ranks[i] < b.ranks[lowest] {
			lowest = i
		}
	}
	b.hashes[lowest], b.tallies[lowest] = n.hash, tally{number: b.number}
	b.names[lowest].set(n.text)
	return lowest
}

// rows returns a row for each name that has recent counts, and the total of all calls.
func (t *table) rows(now time.Duration, seconds float64) (rows []Row, total Counts) {
	for i := range t {
		b := &t[i]
		b.mu.Lock()
		b.advance(now)
		total.add(new(b.total.counts()))
		for slot := range slots {
			if row := b.tallies[slot].row(seconds); row.Weight > 0 {
				row.Name = b.names[slot].String()
				rows = append(rows, row)
			}
		}
		b.mu.Unlock()
	}
	return rows, total
}
