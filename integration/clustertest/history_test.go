package clustertest

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// validHistory has every kind of operation, an unacknowledged write that was applied and one that was not.
func validHistory() *history {
	a, b, c, d := version{"a", 2}, version{"b", 3}, version{"c", 4}, version{"d", 5}
	events := []event{{"k", a}, {"k", b}, {"k", c}, {"k", version{"", 5}}, {markerKey, d}}
	return &history{
		operations: []operation{
			0: {kind: opPut, key: "k", value: "a", call: 10, done: 11, wrote: true, revision: 2},
			1: {kind: opSwap, key: "k", value: "b", expect: 2, call: 20, done: 21, wrote: true, revision: 3},
			2: {kind: opPut, key: "k", value: "c", call: 30, done: 31, unknown: true},
			3: {kind: opGet, key: "k", call: 40, done: 41, revision: 3, read: b},
			4: {kind: opSwap, key: "k", value: "x", expect: 3, call: 50, done: 51, revision: 4, read: c},
			5: {kind: opPut, key: "k", value: "y", call: 60, done: 61, unknown: true},
			6: {kind: opDelete, key: "k", value: "d", call: 70, done: 71, wrote: true, revision: 5},
			7: {kind: opGet, key: "other", call: 80, done: 81, revision: 5},
		},
		watches: []*watchLog{
			{member: "m1", after: 1, through: 5, events: slices.Clone(events)},
			{member: "m2", after: 2, through: 5, events: slices.Clone(events[1:])},
		},
		seen:  map[int64]time.Duration{2: 11, 3: 21, 4: 45, 5: 71},
		final: map[string]map[string]version{"m1": {markerKey: d}, "m2": {markerKey: d}},
		end:   5,
	}
}

func drop(e event, logs ...*watchLog) {
	for _, w := range logs {
		w.events = slices.DeleteFunc(w.events, func(other event) bool { return other == e })
	}
}

func TestCheck_RejectsEachAnomaly(t *testing.T) {
	putB := event{"k", version{"b", 3}}
	for _, test := range []struct {
		name   string
		want   error
		damage func(*history)
	}{
		{"none", nil, func(*history) {}},
		{"stale read", errNotLinearizable, func(h *history) {
			h.operations[3].read, h.operations[3].revision = version{"a", 2}, 2
		}},
		{"stale value, current header", errNotLinearizable, func(h *history) { h.operations[3].read = version{"a", 2} }},
		{"stale read of an unchanged key", errNotLinearizable, func(h *history) { h.operations[7].revision = 4 }},
		{"read older than a watch event", errNotLinearizable, func(h *history) { h.seen[4] = 35 }},
		{"read of an unapplied write", errNotLinearizable, func(h *history) { h.operations[4].read.value = "y" }},
		{"swap despite a mismatch", errNotLinearizable, func(h *history) { h.operations[1].expect = 1 }},
		{"no swap despite a match", errNotLinearizable, func(h *history) { h.operations[4].expect = 4 }},
		{"write lost everywhere", errLostWrite, func(h *history) { drop(putB, h.watches...) }},
		{"write lost on one member", errLostWrite, func(h *history) { clear(h.final["m2"]) }},
		{"deletion lost", errLostWrite, func(h *history) { drop(event{"k", version{"", 5}}, h.watches...) }},
		{"deleted key returns", errLostWrite, func(h *history) { h.final["m2"]["k"] = version{"c", 4} }},
		{"write applied twice", errPhantomWrite, func(h *history) {
			h.watches[0].events, h.watches[0].through = append(h.watches[0].events, event{"k", version{"c", 6}}), 6
		}},
		{"write that nobody sent", errPhantomWrite, func(h *history) { h.operations[2].value = "z" }},
		{"watch gap", errWatch, func(h *history) { drop(putB, h.watches[0]) }},
		{"watch gap at the start", errWatch, func(h *history) { drop(putB, h.watches[1]) }},
		{"watch repeat", errWatch, func(h *history) { h.watches[1].events = slices.Insert(h.watches[1].events, 0, putB) }},
		{"watch out of order", errWatch, func(h *history) { slices.Reverse(h.watches[1].events[:2]) }},
		{"nothing acknowledged", errNoProgress, func(h *history) { *h = history{operations: h.operations[5:6]} }},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := validHistory()
			test.damage(h)
			if err := h.check(); !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
		})
	}
}

// A search through all orders of these reads would never end.
func TestCheckLinearizable_DecidesManyOverlappingCalls(t *testing.T) {
	read := operation{kind: opGet, key: "k", call: 1, done: 9, revision: 1}
	write := operation{kind: opPut, key: "k", value: "a", call: 0, done: 5, wrote: true, revision: 2}
	operations := append(slices.Repeat([]operation{read}, 500), write)
	if err := checkLinearizable(operations); err != nil {
		t.Error(err)
	}
	read.call = 6
	if err := checkLinearizable(append(operations, read)); !errors.Is(err, errNotLinearizable) {
		t.Errorf("with a stale read: %v", err)
	}
}
