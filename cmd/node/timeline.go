package node

import (
	"errors"
	"iter"

	"troupe/proto"
	"troupe/storeactor"
	"troupe/watchactor"
)

// history is the store's published state as watchactor reads it.
type history struct{ store *storeactor.Client }

// Position is part of watchactor.History.
func (h history) Position() (revision, compacted proto.Revision) {
	s := h.store.State()
	return s.Revision, s.Compacted
}

// past is the history of one view, as a watchactor.Past.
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

// Prefetch is part of watchactor.Past. It does nothing, because a rescue reads each value once.
func (past) Prefetch(iter.Seq[proto.Version]) {}

// Events is part of watchactor.History. When the file's owner has just cut the handle off there is nothing to read for
// a moment: the stream comes again, because its turn must not wait.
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
