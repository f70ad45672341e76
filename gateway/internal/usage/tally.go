package usage

import "time"

const (
	// window is the unit in which counts expire. Rates cover the current window and the one before it.
	window = 5 * time.Second
	// CallWeight and keyWeight are the weights of one call and of one scanned key. One byte has the weight 1.
	CallWeight, keyWeight = 20_000, 70
	// nameBytesMax is the length at which client names, key prefixes and user agents are truncated.
	nameBytesMax = 95
)

// Counts is the total cost of one or more calls.
type Counts struct {
	Calls, ReceivedBytes, SentBytes, ScannedKeys int64
	// Waited is the time spent waiting for other calls.
	Waited time.Duration
}

// Weight combines calls, scanned keys and bytes into one cost, in about nanoseconds of CPU time. Package fair uses it
// to decide which waiting client goes next, and the reports of /debug/clients use it to rank clients.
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

// name is a client name or a key prefix. Its text is borrowed, and is valid only until Meter.Record returns. Names are
// compared by hash. The zero value means that there is no name.
type name struct {
	hash uint64
	text []byte
}

// keptName stores a copy of a name's text without allocating.
type keptName struct {
	length uint8
	text   [nameBytesMax]byte
}

func (k *keptName) set(text []byte) { k.length = uint8(copy(k.text[:], text)) }

func (k *keptName) String() string { return string(k.text[:k.length]) }

// period has the counts of one name in one time window. It also tracks the name's main partner. The partners of a key
// prefix are the clients that access it, and the partners of a client or a connection are the prefixes that it
// accesses. The Boyer-Moore majority vote finds the partner with over half of the weight, if there is one.
type period struct {
	Counts
	candidate     keptName
	candidateHash uint64
	// lead is the candidate's margin in the majority vote. seen is the candidate's weight since it became the candidate.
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

// tally has the recent counts of one name. The lock of the enclosing bucket or Connection guards it.
type tally struct {
	// number is the number of the current time window.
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

// mostly returns the partner (see period) that is certain to account for over half of the tally's weight, or "".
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
