package mvcc

import (
	"cmp"
	"slices"

	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/schema"
)

// prefixTally follows the use of the prefixes that have a quota. The zero value has none.
//
// What a write adds is known when it is executed. What a compaction frees is not: the index has no sizes, and looking
// them up could make the store wait for the disk. So a prefix is counted beside the store at the start, and again after
// each compaction that took something from it. Until that count ends, its use stays too high.
type prefixTally struct {
	prefixes []*talliedPrefix
	// due are the prefixes that wait for a count, and counting is the one count under way.
	due      []*talliedPrefix
	counting *PrefixCount
	// published is the immutable copy that states share; nil after a change.
	published []keyspace.PrefixQuotaUse
}

type talliedPrefix struct {
	keyspace.PrefixQuotaUse
	// added is what was written since its last count began.
	added int64
	// stale says that it is to be counted when the next compaction of the index ends.
	stale bool
}

// PrefixCount adds up what one prefix took when the count began. It keeps that index, so it ends however fast keys are
// added. It belongs to one goroutine at a time.
type PrefixCount struct {
	prefix *talliedPrefix // the store's
	tree   *keyTree
	walk   *KeyspaceWalk
}

// Piece is KeyspaceWalk.Piece. The view must be no older than the count, and is of no other use afterwards.
func (c *PrefixCount) Piece(v *View, most int) (done bool, err error) {
	v.tree = c.tree
	return c.walk.Piece(v, most)
}

// SetPrefixQuotas replaces the quotas. A prefix that had one keeps its use, whatever its new limit, and so stays
// enforced. The use of any other is unknown until it is counted.
func (m *Machine) SetPrefixQuotas(quotas []keyspace.PrefixQuota) {
	t := &m.tally
	before := t.prefixes
	t.prefixes = nil
	t.published = nil
	for _, q := range quotas {
		p := new(talliedPrefix)
		if i := slices.IndexFunc(before, func(old *talliedPrefix) bool { return old.Prefix == q.Prefix }); i >= 0 {
			p = before[i]
		} else {
			t.due = append(t.due, p)
		}
		p.PrefixQuota = q
		t.prefixes = append(t.prefixes, p)
	}
	t.due = slices.DeleteFunc(t.due, func(p *talliedPrefix) bool { return !slices.Contains(t.prefixes, p) })
}

// NextPrefixCount begins a count. It returns nil if none is due, one is under way, or the index has been freed.
func (m *Machine) NextPrefixCount() *PrefixCount {
	t := &m.tally
	if len(t.due) == 0 || t.counting != nil || m.tree == nil {
		return nil
	}
	p := t.due[0]
	t.due, p.added = t.due[1:], 0
	t.counting = &PrefixCount{prefix: p, tree: m.tree.Copy(),
		walk: NewKeyspaceWalk(keyspace.Query{Within: []byte(p.Prefix)})}
	return t.counting
}

// EndPrefixCount takes the result of a count, unless an earlier machine began it. After an incomplete one the use is
// unknown until the next compaction.
func (m *Machine) EndPrefixCount(c *PrefixCount, complete bool) {
	t, p := &m.tally, c.prefix
	if c != t.counting {
		return
	}
	t.counting, t.published = nil, nil
	p.Used, p.Known, p.stale = c.walk.Finish().Total.Bytes+p.added, complete, p.stale || !complete
}

func (t *prefixTally) quotas() (quotas []keyspace.PrefixQuota) {
	for i := range t.prefixes {
		quotas = append(quotas, t.prefixes[i].PrefixQuota)
	}
	return quotas
}

// add counts a new record of a key.
func (t *prefixTally) add(key []byte, tombstone bool, record []byte) {
	for i := range t.prefixes {
		if p := t.prefixes[i]; keyspace.Covers(&p.PrefixQuota, key) {
			size := int64(schema.RevisionKeyBytes + len(record))
			if tombstone {
				size = int64(schema.TombstoneKeyBytes + len(record))
			}
			p.Used, p.added, t.published = p.Used+size, p.added+size, nil
		}
	}
}

// compacted notes that a key has lost records.
func (t *prefixTally) compacted(key []byte) {
	for i := range t.prefixes {
		p := t.prefixes[i]
		p.stale = p.stale || keyspace.Covers(&p.PrefixQuota, key)
	}
}

// queueStale makes the stale prefixes due, the fullest first, because their writers may be waiting. They go behind
// those that are due already, so that frequent compactions starve none.
func (t *prefixTally) queueStale() {
	waiting := len(t.due)
	for i := range t.prefixes {
		p := t.prefixes[i]
		if p.stale && !slices.Contains(t.due, p) {
			t.due = append(t.due, p)
		}
		p.stale = false
	}
	slices.SortStableFunc(t.due[waiting:], func(a, b *talliedPrefix) int {
		return cmp.Compare(float64(b.Used)/float64(b.Limit), float64(a.Used)/float64(a.Limit))
	})
}

func (t *prefixTally) publish() []keyspace.PrefixQuotaUse {
	if t.published == nil && len(t.prefixes) > 0 {
		t.published = make([]keyspace.PrefixQuotaUse, len(t.prefixes))
		for i := range t.prefixes {
			t.published[i] = t.prefixes[i].PrefixQuotaUse
			if !t.published[i].Known {
				t.published[i].Used = 0
			}
		}
	}
	return t.published
}
