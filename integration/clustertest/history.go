package clustertest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

type opKind string

const (
	opGet    opKind = "get"
	opPut    opKind = "put"
	opSwap   opKind = "compare-and-swap" // puts if the mod revision is as expected, and reads otherwise
	opDelete opKind = "delete"           // also puts its value under markerKey, which identifies it in a watch
)

// version is a key's value and mod revision. The zero value is a missing key.
type version struct {
	value    string
	revision int64
}

// operation is one client call. Times count from the start of the workload.
type operation struct {
	member     string
	kind       opKind
	key, value string // the value is unique to the operation
	expect     int64  // the mod revision that opSwap compares with
	call, done time.Duration

	unknown  bool  // the call failed, so it may or may not have taken effect
	revision int64 // from the response header
	wrote    bool
	read     version // the result if it did not write
}

// event is one watch event. A deletion has an empty value.
type event struct {
	key string
	version
}

// watchLog is what a watcher on one member received, across reconnections. It must hold exactly the events in the
// revisions after+1 to through. A cancellation by compaction starts a new log.
type watchLog struct {
	member         string
	after, through int64
	events         []event
}

// history is everything that a workload observed.
type history struct {
	operations []operation
	watches    []*watchLog
	// seen is when any watcher first received each revision.
	seen map[int64]time.Duration
	// final is each member's keys at the revision end.
	final map[string]map[string]version
	end   int64
}

var (
	errWatch           = errors.New("watch is not complete, ordered and free of repeats")
	errLostWrite       = errors.New("write lost")
	errPhantomWrite    = errors.New("write applied twice, or without a request that explains it")
	errNotLinearizable = errors.New("history is not linearizable")
	errNoProgress      = errors.New("no progress")
)

// check runs all checkers.
func (h *history) check() error {
	events := h.mergeWatches()
	operations, err := h.resolve(events)
	return errors.Join(err, h.checkWatches(events), h.checkFinal(events), h.checkProgress(),
		checkLinearizable(operations), checkRevisionOrder(operations))
}

// mergeWatches returns each event that any watcher received once, in revision order.
func (h *history) mergeWatches() (events []event) {
	known := map[event]bool{}
	for _, w := range h.watches {
		for _, e := range w.events {
			if !known[e] {
				known[e] = true
				events = append(events, e)
			}
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.revision, b.revision) })
	return events
}

// upTo returns how many of the ordered events are at or below the revision.
func upTo(events []event, revision int64) int {
	n, _ := slices.BinarySearchFunc(events, revision+1, func(e event, r int64) int { return cmp.Compare(e.revision, r) })
	return n
}

func (h *history) checkWatches(events []event) error {
	for _, w := range h.watches {
		got, want := w.events, events[upTo(events, w.after):upTo(events, w.through)]
		for len(got) > 0 && len(want) > 0 && got[0] == want[0] {
			got, want = got[1:], want[1:]
		}
		if len(got)+len(want) > 0 {
			return fmt.Errorf("%w: %s continues with %v, want %v",
				errWatch, w.member, got[:min(3, len(got))], want[:min(3, len(want))])
		}
	}
	return nil
}

// resolve matches writes with events, one to one, and returns the operations that took effect. A write with an unknown
// outcome took effect if a watcher received its value, and did so before that moment.
func (h *history) resolve(events []event) (resolved []operation, err error) {
	puts := map[string]event{}
	for _, e := range events {
		if first, twice := puts[e.value]; twice {
			return nil, fmt.Errorf("%w: %v and %v", errPhantomWrite, first, e)
		}
		if e.value != "" && e.key != fenceKey {
			puts[e.value] = e
		}
	}
	for _, op := range h.operations {
		e, applied := puts[op.value]
		if op.unknown {
			if !applied {
				continue
			}
			op.wrote, op.revision, op.done = true, e.revision, h.seen[e.revision]
		}
		if op.wrote {
			if e.revision != op.revision || e.key != op.key && op.kind != opDelete {
				return nil, fmt.Errorf("%w: no watcher received %+v", errLostWrite, op)
			}
			delete(puts, op.value)
		}
		resolved = append(resolved, op)
	}
	for _, e := range puts {
		return nil, fmt.Errorf("%w: %v", errPhantomWrite, e)
	}
	return resolved, checkDeletions(resolved, events)
}

// checkDeletions requires a delete event exactly where a delete operation met an existing key.
func checkDeletions(operations []operation, events []event) error {
	deletes, exists := map[int64]string{}, map[string]bool{}
	for _, op := range operations {
		if op.kind == opDelete {
			deletes[op.revision] = op.key
		}
	}
	for _, e := range events {
		key := deletes[e.revision]
		if e.value == "" && (e.key != key || !exists[key]) {
			return fmt.Errorf("%w: deletion %v", errPhantomWrite, e)
		}
		if e.key == markerKey && exists[key] {
			return fmt.Errorf("%w: no watcher received the deletion of %s at %d", errLostWrite, key, e.revision)
		}
		exists[e.key] = e.value != ""
	}
	return nil
}

// checkFinal compares every member's keys with a replay of the events.
func (h *history) checkFinal(events []event) error {
	want := map[string]version{}
	for _, e := range events[:upTo(events, h.end)] {
		want[e.key] = e.version
		if e.value == "" {
			delete(want, e.key)
		}
	}
	for member, got := range h.final {
		for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got)) {
			if got[key] != want[key] {
				return fmt.Errorf("%w: %s ends with %s = %v, want %v", errLostWrite, member, key, got[key], want[key])
			}
		}
	}
	return nil
}

// checkProgress rejects a history that is correct only because calls failed.
func (h *history) checkProgress() error {
	for _, kind := range []opKind{opGet, opPut, opSwap, opDelete} {
		if !slices.ContainsFunc(h.operations, func(op operation) bool { return op.kind == kind && !op.unknown }) {
			return fmt.Errorf("%w: no %s was acknowledged", errNoProgress, kind)
		}
	}
	return nil
}
