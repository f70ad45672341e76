package usage

import "time"

const (
	// window is the unit in which counts expire. Rates cover the current window and the one before it.
	window = 5 * time.Second
	// CallWeight and keyWeight are the weights of a call and of a scanned key. That of a byte is 1.
	CallWeight, keyWeight = 20_000, 70
	// nameBytesMax is how much of a name is kept.
	nameBytesMax = 95
)

// Counts is what some calls have cost.
type Counts struct {
	Calls, ReceivedBytes, SentBytes, ScannedKeys int64
	// Waited is the time spent waiting for other calls.
	Waited time.Duration
}

// Weight is the cost by which the gates order clients and the reports rank them, in about nanoseconds of a processor.
func Weight(calls, keys, bytes int64) int64 { return calls*CallWeight + keys*keyWeight + bytes }

// weight is the single figure by which names are ranked.
func (c *Counts) weight() int64 {
	return Weight(c.Calls, c.ScannedKeys, c.ReceivedBytes+c.SentBytes)
}

func (c *Counts) add(more *Counts) {
	c.Calls += more.Calls
	c.ReceivedBytes += more.ReceivedBytes
	c.SentBytes += more.SentBytes
	c.ScannedKeys += more.ScannedKeys
	c.Waited += more.Waited
}

// name is a client or a prefix during a call. Its hash identifies it; that of no name is 0.
type name struct {
	hash uint64
	text []byte
}

// keptName is a copy of a name that needs no allocation.
type keptName struct {
	length uint8
	text   [nameBytesMax]byte
}

func (k *keptName) set(text []byte) { k.length = uint8(copy(k.text[:], text)) }

func (k *keptName) String() string { return string(k.text[:k.length]) }

// period has the counts of one window. It also finds the partner, if any, that has most of their weight, by Boyer and
// Moore's majority vote. A prefix's partners are clients, and the partners of clients and connections are prefixes.
type period struct {
	Counts
	candidate     keptName
	candidateHash uint64
	// lead is the candidate's margin in the vote, and seen its weight since it became the candidate.
	lead, seen int64
}

func (p *period) record(c *Counts, partner name) {
	p.add(c)
	switch weight := c.weight(); {
	case partner.hash == p.candidateHash:
		p.lead, p.seen = p.lead+weight, p.seen+weight
	case weight <= p.lead:
		p.lead -= weight
	default:
		p.candidate.set(partner.text)
		p.candidateHash, p.lead, p.seen = partner.hash, weight-p.lead, weight
	}
}

// tally has the recent counts of one name. Its owner locks it.
type tally struct {
	// number is that of the current window.
	number            int64
	current, previous period
}

// advance expires old counts. Calls may arrive slightly out of order; a late one counts for the current window.
func (t *tally) advance(now time.Duration) {
	switch number := int64(now / window); {
	case number == t.number+1:
		t.number, t.previous, t.current = number, t.current, period{}
	case number > t.number:
		*t = tally{number: number}
	}
}

func (t *tally) counts() Counts {
	sum := t.previous.Counts
	sum.add(&t.current.Counts)
	return sum
}

// mostly returns the partner that is certain to have over half of the weight, or "".
func (t *tally) mostly() string {
	best, other := &t.current, &t.previous
	if other.seen > best.seen {
		best, other = other, best
	}
	seen := best.seen
	if other.candidateHash == best.candidateHash {
		seen += other.seen
	}
	if 2*seen <= best.weight()+other.weight() {
		return ""
	}
	return best.candidate.String()
}
