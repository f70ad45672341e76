package usage

import (
	"sync"
	"time"
)

// A table has buckets of slots; a name's hash chooses its bucket.
const buckets, slots = 64, 8

// table counts the heaviest names in fixed memory, by the Space-Saving algorithm in each bucket. A new name takes the
// slot of the lowest rank and inherits that rank. Were it to start from 0, a flood of names that each come once would
// keep evicting a name before its second call. So a name with over an eighth of its bucket's weight keeps a slot.
// Counts are not inherited: they can be too low, but never blame a name for another's calls.
type table [buckets]bucket

type bucket struct {
	mu     sync.Mutex
	number int64 // of the current window
	// The hashes and ranks are apart from the rest so that a search reads two cache lines.
	hashes [slots]uint64
	ranks  [slots]int64
	// total includes the names that have lost their slots.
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

// advance expires old counts, and with them the inherited ranks.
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

// rows lists the names that have recent counts, and sums up all calls.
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
