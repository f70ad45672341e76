package mvcc

import (
	"math"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/requestcheck"
	"troupe/storeactor/internal/schema"
)

// View reads one published state. It pins the file handle that belongs to the state until Release, so it must be
// released soon: pages freed meanwhile cannot be reused. A View belongs to one goroutine.
//
// Whatever reads a value may answer ErrViewCutOff, when the owner of the file has taken the handle away; then the
// caller begins again with a new View.
type View struct {
	reader
	state *State
}

// NewView makes a view of a state. It takes over one reference on the state's handle.
func NewView(s *State) *View {
	v := &View{}
	Show(v, s)
	return v
}

// Show makes the view one of that state.
func Show(v *View, s *State) {
	*v = View{state: s, reader: reader{
		tree: s.tree, counts: s.counts, recent: s.recent, cache: s.cache, file: s.file,
		revision: s.Revision, compacted: s.Compacted, displaceable: s.cache.Displaceable(),
	}}
}

// State gives the state the view reads.
func (v *View) State() *State { return v.state }

// Release unpins the file handle. The view, and the state as far as values are concerned, must not be used
// afterwards; answers made before stay valid.
func (v *View) Release() { v.file.Release() }

// Range executes a range whose form has been checked. Errors: ErrCompacted, ErrFutureRevision. The revision of the
// result is the state's, also for a read in the past. The caller owns the body and calls its Release.
func (v *View) Range(q *pb.RangeRequest) (*proto.Result, error) {
	if !HasIndex(v.state) {
		return nil, dbfile.ErrViewCutOff
	}
	return v.withScanned(v.answerRange(q))
}

// Txn executes a txn for which TxnReadOnly holds and whose form has been checked. Errors as of Range.
func (v *View) Txn(t *pb.TxnRequest) (*proto.Result, error) {
	actors.Must(requestcheck.TxnReadOnly(t), "a txn that writes was given to a view")
	if !HasIndex(v.state) {
		return nil, dbfile.ErrViewCutOff
	}
	return CountedTxn(v, t, new(int))
}

// CountedTxn is View.Txn without its assertion. What counts as a range is added to reads.
func CountedTxn(v *View, t *pb.TxnRequest, reads *int) (*proto.Result, error) {
	return v.withScanned(v.readOnlyTxn(t, reads))
}

// Lease gives a lease and a function for its keys, sorted; ok is false when there is no such lease.
func (v *View) Lease(id proto.LeaseID) (l proto.Lease, keys func() [][]byte, ok bool) {
	l, ok = v.state.Lease(id)
	return l, func() [][]byte { return v.state.LeaseKeys(id) }, ok
}

// Leases calls f for every lease, by id, until it gives false.
func (v *View) Leases(f func(proto.Lease) bool) { v.state.Leases(f) }

// Value gives the encoded KeyValue that a put stored, if it is still there. The bytes are shared and must not be
// changed.
func (v *View) Value(version proto.Version) ([]byte, bool) {
	if b := v.recent.find(version); b != nil {
		return b, true
	}
	b, ok, err := v.lookup(version)
	return b, ok && err == nil
}

// ValueSize gives the length of what Value would give, or 0. It copies nothing.
func (v *View) ValueSize(version proto.Version) int {
	if b := v.recent.find(version); b != nil {
		return len(b)
	}
	size, _, err := v.file.ValueSize(proto.BucketKey, schema.AppendVersionKey(v.versionKey[:0], version))
	if err != nil {
		return 0
	}
	return size
}

// Events gives the changes of a range with from <= revision <= through, in order and in whole revisions: it ends
// after the first revision with which the events' bytes, or the changes looked at, reach a bound, so it always makes
// progress. next is the revision to go on with; it is above `through` or the state's revision when nothing is left.
// ErrCompacted when from is below the compact revision: then changes are missing. The events are shared and
// immutable.
func (v *View) Events(
	r schema.KeyRange, from, through proto.Revision, bytes int,
) ([]proto.Event, proto.Revision, error) {
	events, next, _, err := v.EventsWithin(r, from, through, bytes, math.MaxInt)
	return events, next, err
}

// keyChange is one change as the index knows it.
type keyChange struct {
	version proto.Version
	entry   *keyEntry
	kind    versionKind
}

// changesThrough gives the revision, at least from, up to which the entries have about as many changes as one call may
// look at. Without it every call would gather the whole history of a key that changes all the time, to give the little
// of it that is asked for.
func changesThrough(entries []*keyEntry, from, through proto.Revision) proto.Revision {
	for through > from {
		n := 0
		for _, e := range entries {
			if n += e.changes(from, through, 8*eventChangesMax-n); n >= 8*eventChangesMax {
				break
			}
		}
		if n <= eventChangesMax {
			break
		}
		through = from + (through-from)*eventChangesMax/proto.Revision(n)
	}
	return through
}

// changesByIndex gives the changes of the entries in order.
func changesByIndex(entries []*keyEntry, from, through proto.Revision) (changes []keyChange) {
	for _, e := range entries {
		e.eachAfter(proto.Version{Main: from, Sub: -1}, func(v proto.Version, kind versionKind) bool {
			if v.Main <= through {
				changes = append(changes, keyChange{v, e, kind})
			}
			return v.Main <= through
		})
	}
	if len(entries) > 1 {
		sort.Slice(changes, func(i, j int) bool { return changes[i].version.Less(changes[j].version) })
	}
	return changes
}

// collector gathers events in order until the bound is reached at the end of a revision.
type collector struct {
	view    *View
	keys    schema.KeyRange
	through proto.Revision
	bytes   int
	// skippedMax ends a scan at the next revision.
	skippedMax int
	deletions  deletionMeter

	events  []proto.Event
	size    int
	skipped int            // changes outside the range that a scan has looked at
	last    proto.Revision // of the last change that it has looked at
	next    proto.Revision // not 0: a bound was reached, go on here
	err     error
}

// full reports whether a change at v is beyond what this call gives.
func (c *collector) full(v proto.Version) bool {
	if v.Main > c.through {
		return true
	}
	if n := len(c.events); n > 0 && c.size >= c.bytes && v.Main > c.events[n-1].Version.Main {
		c.next = v.Main
		return true
	}
	return false
}

func (c *collector) addChanges(changes []keyChange) {
	for i := range changes {
		ch := &changes[i]
		if c.full(ch.version) {
			return
		}
		if ch.kind == versionTombstone {
			key, mod := ch.entry.key, ch.version.Main
			c.add(ch.entry, ch.version, true, codec.AppendTombstone(make([]byte, 0, codec.TombstoneSize(key, mod)), key, mod))
			continue
		}
		b, err := c.view.value(found{version: ch.version, head: ch.kind == versionHead})
		if err != nil {
			c.err = err
			return
		}
		c.add(ch.entry, ch.version, false, b)
	}
}

// scan walks the log of all changes: the file's, then what only memory has.
func (c *collector) scan(from proto.Revision) {
	start := proto.Version{Main: from}
	until := proto.Version{Main: c.through + 1}
	if first, ok := c.view.recent.first(); ok && first.Less(until) {
		until = first
	}
	if start.Less(until) {
		var damaged bool
		err := c.view.file.Scan(proto.BucketKey, schema.AppendVersionKey(nil, start), schema.AppendVersionKey(nil, until),
			func(key, record []byte) bool {
				v, tombstone, ok := schema.ParseVersionKey(key)
				damaged = damaged || !ok
				return ok && c.take(v, tombstone, record, true)
			})
		actors.Must(!damaged, "the key bucket holds a key that is no revision")
		if c.err = err; err != nil || c.next != 0 {
			return
		}
	}
	c.view.recent.scan(start, func(item *recentItem) bool {
		if !item.tombstone {
			return c.take(item.version, false, item.record, false)
		}
		for v, record := range tombstoneRun(item.record).records(item.version) {
			if !c.take(v, true, record, false) {
				return false
			}
		}
		return true
	})
}

// take adds a stored change if its key is in the range; borrowed says that the bytes belong to the file.
func (c *collector) take(v proto.Version, tombstone bool, record []byte, borrowed bool) bool {
	if c.skipped >= c.skippedMax && v.Main > c.last {
		c.next = v.Main
		return false
	}
	c.last = v.Main
	key := schema.KeyOfRecord(record)
	if !c.keys.Contains(key) {
		c.skipped++
		return v.Main <= c.through
	}
	if c.full(v) {
		return false
	}
	switch {
	case c.deletions.exceeded(): // the revision is only being measured, so no event is needed
		if tombstone {
			c.countDeletion(v.Main, key)
		}
		return true
	case tombstone:
		record = codec.TombstoneEvent(record, v.Main)
	case borrowed:
		record = append(make([]byte, 0, len(record)), record...)
	}
	key = slices.Clip(schema.KeyOfRecord(record))
	e := c.view.peek(key)
	if e == nil {
		e = &keyEntry{key: key}
	}
	c.add(e, v, tombstone, record)
	return true
}

// add makes the event.
func (c *collector) add(e *keyEntry, v proto.Version, tombstone bool, shown []byte) {
	if tombstone {
		c.countDeletion(v.Main, e.key)
	}
	if c.deletions.exceeded() {
		return
	}
	event := proto.Event{Version: v, Kind: proto.EventPut, Key: e.key, KeyValue: shown}
	if tombstone {
		event.Kind = proto.EventDelete
	} else {
		kv := mustParse(shown, v)
		event.Created = kv.Create == kv.Mod
	}
	if v.Main-1 >= c.view.compacted && !event.Created {
		event.Previous = e.replacedBy(v)
	}
	if n := len(c.events); n == cap(c.events) {
		c.events = slices.Grow(c.events, c.deletions.spareEvents(n))
	}
	c.events = append(c.events, event)
	c.size += event.Size()
}
