package mvcc

import (
	"cmp"
	"slices"

	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/schema"
)

// prefixTally tracks how many bytes each prefix with a quota uses. The zero value tracks no prefix.
//
// The tally adds the size of each write when the store executes the write. It cannot subtract compacted records in the
// same way, because the index has no sizes, and looking them up could make the store wait for the disk. So a background
// job counts each prefix when the member starts, and again after each compaction that has removed some of the prefix's
// records. Until that count ends, the prefix's use is too high.
type prefixTally struct {
	prefixes []*talliedPrefix
	// due lists the prefixes that are waiting to be counted. counting is the count that is running, or nil. Only one count
	// runs at a time.
	due      []*talliedPrefix
	counting *PrefixCount
	// published is the immutable copy of the quotas and their use that published states share. Any change resets it to
	// nil.
	published []keyspace.PrefixQuotaUse
}

type talliedPrefix struct {
	keyspace.PrefixQuotaUse
	// added is the number of bytes that were written to the prefix since its last count began.
	added int64
	// stale is true if the prefix must be counted again when the next compaction of the index ends.
	stale bool
}

// PrefixCount adds up the bytes that one prefix used when the count began. It walks a copy of the index from that time,
// so the count ends however fast clients add keys. Only one goroutine may use a PrefixCount at a time.
type PrefixCount struct {
	prefix *talliedPrefix // belongs to the store actor, so the counting job must not access it
	tree   *keyTree
	walk   *KeyspaceWalk
}

// Piece counts the next part of the prefix, as KeyspaceWalk.Piece does. The view must be no older than the start of the
// count. Piece replaces the view's index by the count's copy, so the view must not be used for anything else
// afterwards.
func (c *PrefixCount) Piece(v *View, most int) (done bool, err error) {
	v.tree = c.tree
	return c.walk.Piece(v, most)
}

// SetPrefixQuotas replaces all prefix quotas. A prefix that already had a quota keeps its known use even if its limit
// changes, so its quota stays enforced. The use of a new prefix is unknown until the prefix has been counted.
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

// NextPrefixCount begins to count the bytes that the keys of a prefix with a quota use, for the next prefix that is
// waiting for such a count. It returns nil if no prefix is waiting, if a count is running, or if the index has been
// freed.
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

// EndPrefixCount records how many bytes a prefix with a quota uses, as the finished count c has found. It ignores a
// count that was begun by an earlier Machine, before a snapshot was installed. If complete is false, the prefix's use
// is unknown until the prefix is counted again after the next compaction.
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

// add adds the size of a key's new record to the use of every prefix that covers the key.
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

// compacted marks the prefixes that cover a key as stale, because a compaction has removed records of that key.
func (t *prefixTally) compacted(key []byte) {
	for i := range t.prefixes {
		p := t.prefixes[i]
		p.stale = p.stale || keyspace.Covers(&p.PrefixQuota, key)
	}
}

// queueStale queues a new count of the used bytes for each prefix that is stale, because a compaction has removed some
// of its records or its last count has failed. The prefixes that are closest to their limits come first, because their
// writers may be waiting for space. But all of them go behind the prefixes that are already queued, so that frequent
// compactions cannot starve any prefix.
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
