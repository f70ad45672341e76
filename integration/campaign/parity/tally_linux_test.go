//go:build long

package parity

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// reasonsMax bounds the different errors that are kept for a row.
const reasonsMax = 6

// tally collects a run's result. It is safe for concurrent use.
type tally struct {
	mu        sync.Mutex
	values    map[Row]float64
	reasons   map[Row]map[string]int
	durations map[Row][]time.Duration
	// wakeUps counts the sampler's timers, and late those that a busy machine has delayed.
	wakeUps, late int
	unfinished    bool
}

func newTally() *tally {
	t := &tally{values: map[Row]float64{}, reasons: map[Row]map[string]int{}, durations: map[Row][]time.Duration{}}
	for _, row := range Rows() {
		if !slices.Contains([]Row{WriteLatency, ReadLatency, CrowdLatency, UntilReady, Recovery}, row) {
			t.values[row] = 0
		}
	}
	return t
}

// count adds an error to a row, unless it is nil.
func (t *tally) count(row Row, err error) {
	if err != nil {
		t.add(row, 1, err.Error())
	}
}

// add adds to a row, for a reason.
func (t *tally) add(row Row, amount int, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.values[row] += float64(amount)
	if t.reasons[row] == nil {
		t.reasons[row] = map[string]int{}
	}
	if reasons := t.reasons[row]; len(reasons) < reasonsMax || reasons[reason] > 0 {
		reasons[reason] += amount
	}
}

// merge adds the rows that another process has measured.
func (t *tally) merge(r Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unfinished = t.unfinished || r.Unfinished
	maps.Copy(t.reasons, r.Reasons)
	for row, value := range r.Values {
		t.values[row] += value
	}
}

// atLeast raises a row to a value.
func (t *tally) atLeast(row Row, value float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.values[row] = max(t.values[row], value)
}

// since adds a time to a row, whose value is the median.
func (t *tally) since(row Row, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.durations[row] = append(t.durations[row], time.Since(began))
}

func (t *tally) noteWakeUp(delay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wakeUps++
	if delay > 50*time.Millisecond {
		t.late++
	}
}

func (t *tally) result() Result {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := Result{Values: maps.Clone(t.values), Reasons: map[Row]map[string]int{}, Starved: t.late > t.wakeUps/5,
		Unfinished: t.unfinished}
	for row, reasons := range t.reasons {
		r.Reasons[row] = maps.Clone(reasons)
	}
	for row, durations := range t.durations {
		slices.Sort(durations)
		r.Values[row] = float64(durations[len(durations)/2].Milliseconds())
	}
	return r
}
