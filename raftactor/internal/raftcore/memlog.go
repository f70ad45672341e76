package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/v2request"
)

// MemLog is the part of the log that is in memory, as raft reads it (raft.Storage). The raft actor alone owns it, so it
// needs no lock; raft calls it in the raft actor's turn only.
//
// Entries are put in when they are handed to the wal, not when they are durable. That is safe: raft believes an entry
// to be stable only when the append's response is stepped, and reads it from here only then. It is necessary: raft lets
// go of its own copy while it steps that response.
//
// Slices given out are never written to afterwards: a conflict copies the part that stays, and a cut clears nothing.
// A peer may still be encoding a message with an older slice.
type MemLog struct {
	hard *raftpb.HardState
	conf *raftpb.ConfState
	// offset is the index before entries[0], offsetTerm its term: the last snapshot record, or where the log was cut.
	offset     uint64
	offsetTerm uint64
	entries    []*raftpb.Entry
	// bytes is the data of entries, and cutBytes that of trimmed entries which their array may still refer to.
	bytes, cutBytes uint64
	// offered is the index that a snapshot made now would at least have; 0 when none can be sent.
	offered uint64
	// lastV2 is the index of the last v2 request that the member started with, or 0. Once it is applied the log is cut
	// there, so that a new member gets a snapshot: etcd 3.7 and troupe 0.2 cannot decode such entries.
	lastV2 uint64
}

// NewMemLog makes a log that continues after an index and its term. It takes over entries. hard and conf are what raft
// starts from; nil means empty.
func NewMemLog(after proto.Index, afterTerm proto.Term, hard *raftpb.HardState, conf *raftpb.ConfState,
	entries []*raftpb.Entry) *MemLog {
	if conf == nil {
		conf = &raftpb.ConfState{}
	}
	l := &MemLog{
		hard:       hard,
		conf:       conf,
		offset:     uint64(after),
		offsetTerm: uint64(afterTerm),
		entries:    entries,
	}
	for _, e := range entries {
		l.bytes += logentry.Bytes(e)
		if _, old := v2request.Decode(e.GetData()); old && !logentry.IsConfChange(e) {
			l.lastV2 = e.GetIndex()
		}
	}
	return l
}

// InitialState is part of raft.Storage.
func (l *MemLog) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return l.hard, l.conf, nil
}

// Entries is part of raft.Storage.
func (l *MemLog) Entries(low, high, bytesMax uint64) ([]*raftpb.Entry, error) {
	if low <= l.offset {
		return nil, raft.ErrCompacted
	}
	if high > l.last()+1 {
		return nil, raft.ErrUnavailable
	}
	found := l.entries[low-l.offset-1 : high-l.offset-1]
	bytes := uint64(0)
	for i, e := range found {
		bytes += logentry.Bytes(e)
		if bytes > bytesMax && i > 0 {
			found = found[:i]
			break
		}
	}
	return found[:len(found):len(found)], nil
}

// Term is part of raft.Storage.
func (l *MemLog) Term(index uint64) (uint64, error) {
	switch {
	case index < l.offset:
		return 0, raft.ErrCompacted
	case index == l.offset:
		return l.offsetTerm, nil
	case index > l.last():
		return 0, raft.ErrUnavailable
	}
	return l.entries[index-l.offset-1].GetTerm(), nil
}

// LastIndex is part of raft.Storage.
func (l *MemLog) LastIndex() (uint64, error) { return l.last(), nil }

// FirstIndex is part of raft.Storage.
func (l *MemLog) FirstIndex() (uint64, error) { return l.offset + 1, nil }

// Snapshot is part of raft.Storage. It returns a placeholder, which the transport replaces with Snapshots.Open.
func (l *MemLog) Snapshot() (*raftpb.Snapshot, error) {
	term, err := l.Term(l.offered)
	if l.offered == 0 || err != nil {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(l.offered), Term: &term}}, nil
}

func (l *MemLog) last() uint64 { return l.offset + uint64(len(l.entries)) }

// entry is nil if the index is not in memory.
func (l *MemLog) entry(index uint64) *raftpb.Entry {
	if index <= l.offset || index > l.last() {
		return nil
	}
	return l.entries[index-l.offset-1]
}

// append puts in entries in the order in which raft hands them out. They follow the last entry or replace a tail.
func (l *MemLog) append(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	first := entries[0].GetIndex()
	actors.Must(first > l.offset && first <= l.last()+1,
		"append of entries from %d to a log of %d to %d", first, l.offset+1, l.last())
	if keep := first - l.offset - 1; keep < uint64(len(l.entries)) {
		l.bytes -= uint64(logentry.TotalBytes(l.entries[keep:]))
		kept := make([]*raftpb.Entry, keep, keep+uint64(len(entries)))
		copy(kept, l.entries)
		l.entries = kept
	}
	l.bytes += uint64(logentry.TotalBytes(entries))
	l.entries = append(l.entries, entries...)
}

// bytesAfter is the size of the entries above an index.
func (l *MemLog) bytesAfter(index uint64) int64 {
	return logentry.TotalBytes(l.entries[min(max(index, l.offset), l.last())-l.offset:])
}

// trim forgets entries at or below applied: all but the newest keep of them, and more when the bytes are above
// bytesMax. Entries that are not applied stay.
func (l *MemLog) trim(applied, keep, bytesMax uint64) {
	applied = min(applied, l.last())
	if applied <= l.offset {
		return
	}
	cut := uint64(0)
	if applied > keep {
		cut = applied - keep
	}
	if cut < l.offset+min(limits.LogEntriesSlack, max(keep/limits.LogEntriesSlackPart, limits.LogEntriesSlackMin)) {
		cut = l.offset
	}
	if l.bytes > bytesMax {
		cut = max(cut, l.cutForBytes(applied, bytesMax/2))
	}
	if l.lastV2 <= applied {
		cut = max(cut, l.lastV2)
	}
	if cut <= l.offset {
		return
	}
	gone := l.entries[:cut-l.offset]
	bytes := uint64(logentry.TotalBytes(gone))
	l.bytes, l.cutBytes = l.bytes-bytes, l.cutBytes+bytes
	l.offsetTerm = gone[len(gone)-1].GetTerm()
	l.entries = l.entries[cut-l.offset:]
	if l.cutBytes >= limits.LogCutBytesMax {
		l.entries = append(make([]*raftpb.Entry, 0, len(l.entries)+limits.LogEntriesSlack), l.entries...)
		l.cutBytes = 0
	}
	l.offset = cut
}

// cutForBytes gives the index up to which entries must go so that at most bytesMax are left, but not beyond applied.
func (l *MemLog) cutForBytes(applied, bytesMax uint64) uint64 {
	bytes, cut := l.bytes, l.offset
	for cut < applied && bytes > bytesMax {
		bytes -= logentry.Bytes(l.entries[cut-l.offset])
		cut++
	}
	return cut
}
