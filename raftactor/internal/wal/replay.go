package wal

import (
	"errors"
	"fmt"
	"slices"

	"troupe/proto"
	"troupe/raftactor/internal/v2request"

	"go.etcd.io/raft/v3/raftpb"
)

// logCollector replays a log's records into a Recovered. It does no I/O.
//
// It keeps the entries after the newest valid snapshot record. The record of a local snapshot is at or below the commit
// index and valid at once. The record of a leader's snapshot is ahead of the commit index: it becomes valid, and
// replaces all earlier entries, when a later hard state commits it. If the log ends before that, the record was never
// acknowledged and is truncated. Otherwise the next run's records could be mistaken for its continuation.
//
// The checksum does not cover a record's type, so the collector also rejects what raft never writes: a decreasing term
// or commit index, an entry at or below the commit index, and a commit index beyond the last entry.
type logCollector struct {
	start   SnapshotRecord
	started bool
	// installed is the last record from a leader that has become valid.
	installed SnapshotRecord
	// floor is the index before the oldest segment's first entry. Snapshot records below it are unusable, because the
	// entries that follow them may have been purged.
	floor proto.Index
	chain entryChain
	// ahead is a record from the leader that is not valid yet, with the entries that may follow it.
	ahead *aheadSnapshot
	state *raftpb.HardState
	// skippedTo is the index of the last such record that has replaced the entries before it. Unlike installed, it
	// leaves out one that the log has passed.
	skippedTo proto.Index
	omission
}

// omission says which committed entries a reading leaves out, to bound its memory.
type omission struct {
	// applied is the database's consistent index. Only entries up to it may be omitted.
	applied proto.Index
	// appliedBytes bounds those that are kept.
	appliedBytes uint64
	// newestSnapshot is the index of the log's newest snapshot record, or 0. If that record is valid, it will drop the
	// entries up to it, so they need not be kept until it is read. If it is not, the caller reads the log again.
	newestSnapshot proto.Index
}

type aheadSnapshot struct {
	record SnapshotRecord
	// place is where the record lies; before is the chain as it was there.
	place  recordPos
	before entryChain
	chain  entryChain
	// gap is set when an entry fitted only after the record: then the record must become valid.
	gap error
	// passed is set when the log went on after the entries before the record: an etcd restarted without the snapshot.
	// The record still counts once the commit index reaches it, but voids nothing.
	passed bool
}

// recordPos locates a record: the segment's position in the list, the offset, and the checksum before it.
type recordPos struct {
	segment int
	offset  int64
	crc     uint32
}

// entryChain is a run of consecutive entries.
type entryChain struct {
	// base is index and term of what comes before the first entry. The term is 0 while it is not known.
	base     proto.Index
	baseTerm uint64
	entries  []*raftpb.Entry
	// bytes is the sum of EntryBytes.
	bytes uint64
	// omittedChanges are the conf changes that shed has dropped.
	omittedChanges []*raftpb.Entry
	// omittedV2 are the changes of v2 keys that it has dropped.
	omittedV2 []v2request.Change
}

// newLogCollector makes a collector for a log whose first segment was to begin with the entry at first.
func newLogCollector(first proto.Index) logCollector {
	floor := max(first, 1) - 1
	return logCollector{floor: floor, chain: entryChain{base: floor}}
}

var (
	errEntryCommitted = errors.New("the entry overwrites one that is committed")
	errEntryTerm      = errors.New("the entry's term is lower than that of the entry before it")
	errStateBack      = errors.New("the hard state goes back")
	errCommitBeyond   = errors.New("the hard state's commit index is beyond the last entry")
	errNoSnapshot     = errors.New("no snapshot record at or below the commit index was found")
)

// last is the index of the last entry, or of what comes before the first.
func (c *entryChain) last() proto.Index { return c.base + proto.Index(len(c.entries)) }

// add appends the entry, cutting off what it overwrites.
func (c *entryChain) add(entry *raftpb.Entry) error {
	index := proto.Index(entry.GetIndex())
	if index <= c.base || index > c.last()+1 {
		return fmt.Errorf("the entry at index %d does not follow on index %d", index, c.last())
	}
	keep := index - c.base - 1
	before := c.baseTerm
	if keep > 0 {
		before = c.entries[keep-1].GetTerm()
	}
	if entry.GetTerm() < before {
		return errEntryTerm
	}
	for _, gone := range c.entries[keep:] {
		c.bytes -= EntryBytes(gone)
	}
	c.entries = append(c.entries[:keep], entry)
	c.bytes += EntryBytes(entry)
	return nil
}

// shed drops the oldest entries, up to upTo at most, while they exceed bytesMax.
func (c *entryChain) shed(upTo proto.Index, bytesMax uint64) {
	n := 0
	for ; n < len(c.entries) && c.bytes > bytesMax && c.base+proto.Index(n) < upTo; n++ {
		c.bytes -= EntryBytes(c.entries[n])
		c.baseTerm = c.entries[n].GetTerm()
		if c.entries[n].GetType() == raftpb.EntryConfChange {
			c.omittedChanges = append(c.omittedChanges, c.entries[n])
		}
		if change, ok := v2request.ChangeOf(c.entries[n]); ok {
			c.omittedV2 = append(c.omittedV2, change)
		}
	}
	clear(c.entries[:n])
	c.entries = c.entries[n:]
	c.base += proto.Index(n)
}

// drop forgets the entries up to the record, which lies at or below last.
func (c *entryChain) drop(r SnapshotRecord) {
	if r.Index > c.last() {
		*c = entryChain{base: r.Index}
	} else if r.Index > c.base {
		n := r.Index - c.base
		for _, gone := range c.entries[:n] {
			c.bytes -= EntryBytes(gone)
		}
		clear(c.entries[:n])
		c.entries = c.entries[n:]
		c.base = r.Index
	}
	if c.base == r.Index {
		c.baseTerm = uint64(r.Term)
	}
}

// commit is the commit index so far.
func (c *logCollector) commit() proto.Index { return proto.Index(c.state.GetCommit()) }

// entry takes the next entry record.
func (c *logCollector) entry(entry *raftpb.Entry) error {
	index := proto.Index(entry.GetIndex())
	if index <= c.commit() {
		return errEntryCommitted
	}
	if !c.started && index <= c.floor {
		// A new leader overwrote entries of a purged segment. The log is complete from here on, so a snapshot record
		// below the index in the first segment's name can start it.
		c.floor, c.chain = index-1, entryChain{base: index - 1}
	}
	err := c.chain.add(entry)
	if c.ahead == nil || c.ahead.passed {
		return err
	}
	if c.ahead.chain.add(entry) != nil {
		c.ahead.passed = true
		return errors.Join(err, c.ahead.gap)
	}
	if c.ahead.gap == nil {
		c.ahead.gap = err
	}
	return nil
}

// hardState takes the next hard state record.
func (c *logCollector) hardState(hs *raftpb.HardState) error {
	if hs.GetTerm() < c.state.GetTerm() || hs.GetCommit() < c.state.GetCommit() {
		return errStateBack
	}
	commit := proto.Index(hs.GetCommit())
	if c.ahead != nil && commit < c.ahead.record.Index {
		c.ahead.passed = true
	}
	if c.ahead != nil && commit >= c.ahead.record.Index {
		c.start, c.started = c.ahead.record, true
		c.installed = c.ahead.record
		if c.ahead.passed || commit > c.ahead.chain.last() {
			c.chain.drop(c.ahead.record)
		} else {
			c.chain = c.ahead.chain
			c.skippedTo = c.ahead.record.Index
		}
		c.ahead = nil
	}
	if commit > c.chain.last() {
		return errCommitBeyond
	}
	c.state = hs
	if c.ahead == nil {
		c.chain.shed(min(c.applied, commit, c.newestSnapshot), 0)
		c.chain.shed(min(c.applied, commit), c.appliedBytes)
	}
	return nil
}

// snapshot takes the next snapshot record.
func (c *logCollector) snapshot(r SnapshotRecord, place recordPos) error {
	if r.Index > c.commit() {
		before := c.chain
		before.entries = slices.Clone(before.entries)
		c.ahead = &aheadSnapshot{
			record: r, place: place, before: before,
			chain: entryChain{base: r.Index, baseTerm: uint64(r.Term)},
		}
		return nil
	}
	if c.started && r.Index < c.start.Index {
		return nil
	}
	if r.Index < c.chain.base && r.Index <= c.applied && r.Index >= c.floor {
		c.start, c.started = r, true // the entries after it were left out; the database holds them
		return nil
	}
	if r.Index < c.chain.base {
		return nil // the entries after it are gone; see floor
	}
	c.start, c.started = r, true
	c.chain.drop(r)
	return nil
}

// cutAt returns the position of a trailing snapshot record in that segment that never became valid, if there is one,
// and discards the record and everything after it.
func (c *logCollector) cutAt(segment int) (recordPos, bool) {
	if c.ahead == nil || c.ahead.passed || c.ahead.place.segment != segment {
		return recordPos{}, false
	}
	place := c.ahead.place
	c.chain, c.ahead = c.ahead.before, nil
	return place, true
}

// finish returns the recovered state, or the reason why the log is incomplete.
func (c *logCollector) finish() (*Recovered, error) {
	if c.ahead != nil && c.ahead.gap != nil {
		return nil, c.ahead.gap
	}
	if !c.started {
		return nil, errNoSnapshot
	}
	if c.commit() > c.chain.last() {
		return nil, errCommitBeyond
	}
	return &Recovered{
		Start: c.start, HardState: c.state, Entries: c.chain.entries,
		After: c.chain.base, AfterTerm: proto.Term(c.chain.baseTerm), OmittedChanges: c.chain.omittedChanges,
		OmittedV2: c.chain.omittedV2, Installed: c.installed, Purged: c.floor,
	}, nil
}
