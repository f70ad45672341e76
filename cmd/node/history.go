package node

import (
	"errors"
	"iter"

	"troupe/proto"
	"troupe/storeactor"
	"troupe/watchactor"
)

// history adapts the store's published state to the interface watchactor.History.
type history struct{ store *storeactor.Client }

// Position is part of watchactor.History.
func (h history) Position() (revision, compacted proto.Revision) {
	s := h.store.State()
	return s.Revision, s.Compacted
}

// past adapts one fixed view of the store to the interface watchactor.Past.
type past struct{ *storeactor.View }

// Position is part of watchactor.History.
func (v past) Position() (revision, compacted proto.Revision) {
	s := v.State()
	return s.Revision, s.Compacted
}

// Events is part of watchactor.History.
func (v past) Events(r watchactor.Range, from, through proto.Revision, bytes, allowed int) (
	[]proto.Event, proto.Revision, int, error) {
	keys := storeactor.NewKeyRange([]byte(r.Key), []byte(r.End))
	events, next, memory, err := v.View.EventsWithin(keys, from, through, bytes, allowed)
	switch {
	case errors.Is(err, storeactor.ErrViewCutOff):
		return nil, from, 0, nil
	case errors.Is(err, storeactor.ErrCompacted):
		return nil, 0, 0, watchactor.ErrCompacted
	default:
		return events, next, memory, err
	}
}

// Prefetch is part of watchactor.Past. It does nothing, because watchactor uses a Past only to copy events before a
// compaction deletes them, and reads each value just once for that.
func (past) Prefetch(iter.Seq[proto.Version]) {}

// Events is part of watchactor.History. The store may end the database read that Events uses, for example to map the
// file again (storeactor.ErrViewCutOff). In that case Events returns no events and no error, and the watch stream tries
// again later. Events does not wait for a new read, because it runs inside an actor, which must not block.
func (h history) Events(r watchactor.Range, from, through proto.Revision, bytes, allowed int) (
	[]proto.Event, proto.Revision, int, error) {
	v := h.store.View()
	defer v.Release()
	return past{v}.Events(r, from, through, bytes, allowed)
}

// Value is part of watchactor.History.
func (h history) Value(version proto.Version) ([]byte, bool) {
	v := h.store.View()
	defer v.Release()
	return v.Value(version)
}

// ValueSize is part of watchactor.History.
func (h history) ValueSize(version proto.Version) int {
	v := h.store.View()
	defer v.Release()
	return v.ValueSize(version)
}

// Prefetch is part of watchactor.History.
func (h history) Prefetch(versions iter.Seq[proto.Version]) { h.store.Prefetch(versions) }

// Damage is part of watchactor.History.
func (h history) Damage() error { return h.store.Damage() }
