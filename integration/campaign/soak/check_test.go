package soak

import (
	"fmt"
	"slices"
	"testing"
)

// quantity is something that a process holds.
type quantity struct {
	name string
	// noise is the growth in a quarter of the run that means nothing. bound, unless 0, is what the flags allow.
	noise, bound int
}

// filesKept is the members' setting for each kind of file.
const filesKept = 2

var (
	// Buffers make the heap vary by about 2 MiB. The times of revisions take an hour to reach their bound of 120 kB.
	heapKiB     = quantity{name: "heap KiB", noise: 1536}
	heapObjects = quantity{name: "heap objects", noise: 3000}
	// Go returns free pages when it likes.
	anonymousMiB = quantity{name: "anonymous MiB", noise: 16}
	goroutines   = quantity{name: "goroutines", noise: 8}
	descriptors  = quantity{name: "descriptors", noise: 4}
	actors       = quantity{name: "actors", noise: 3}
	// A series appears when a method first ends with a certain code.
	metricSeries = quantity{name: "metric series", noise: 60}
	// The database's file keeps the size of its fullest moment.
	databaseMiB = quantity{name: "database MiB", noise: 24}
	inUseKiB    = quantity{name: "KiB in use", noise: 512}
	// Beside those that are kept, a directory may have a file that is being prepared, and one that is being deleted.
	walFiles      = quantity{name: "WAL files", noise: 2, bound: filesKept + 2}
	snapshotFiles = quantity{name: "snapshot files", noise: 2, bound: filesKept + 2}
	backupFiles   = quantity{name: "backup files", noise: 2, bound: filesKept + 2}

	quantities = []quantity{heapKiB, heapObjects, anonymousMiB, goroutines, descriptors, actors, metricSeries,
		databaseMiB, inUseKiB, walFiles, snapshotFiles, backupFiles}
)

const (
	// roundsMin gives each quarter two values.
	roundsMin = 8
	// stepFactor times the noise is more than any pool or buffer takes at once.
	stepFactor = 8
)

// check returns an error if the values, one for each round, show a leak.
//
// The first quarter does not count, because pools, tables and rings fill in it. Each other quarter is represented by
// its lowest value: a backup that happens to run raises some values, but only a leak raises all. A buffer that grows
// for an unusual burst raises them too, but once. So a leak must show in two steps, or in one that is very large.
func (q quantity) check(values []int) error {
	n := len(values)
	if n < roundsMin {
		return fmt.Errorf("%s: %d rounds are too few to judge", q.name, n)
	}
	early := slices.Min(values[n/4 : n/2])
	middle := slices.Min(values[n/2 : 3*n/4])
	late := slices.Min(values[3*n/4:])
	switch {
	case q.bound > 0 && late > q.bound:
		return fmt.Errorf("%s: at least %d throughout the last quarter, but the bound is %d", q.name, late, q.bound)
	case middle-early > q.noise && late-middle > q.noise, late-early > stepFactor*q.noise:
		return fmt.Errorf("%s: the lowest value of a quarter grew from %d through %d to %d", q.name, early, middle, late)
	}
	return nil
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		name   string
		values []int
		fails  bool
	}{
		{"constant", []int{50, 50, 50, 50, 50, 50, 50, 50}, false},
		{"filled in the first quarter", []int{0, 200, 400, 400, 400, 400, 400, 400}, false},
		{"filled in the third quarter", []int{0, 20, 40, 60, 80, 85, 85, 85}, false},
		{"growing peaks", []int{50, 50, 50, 200, 50, 400, 50, 900}, false},
		{"one step", []int{50, 50, 50, 50, 50, 50, 130, 130}, false},
		{"growth within the noise", []int{0, 5, 10, 15, 20, 25, 30, 35}, false},
		{"shrinking", []int{400, 350, 300, 250, 200, 150, 100, 50}, false},
		{"at the bound", []int{500, 500, 500, 500, 500, 500, 500, 501}, false},
		{"steady growth", []int{0, 6, 12, 18, 24, 30, 36, 42}, true},
		{"growth below peaks", []int{900, 6, 12, 900, 24, 900, 36, 42, 48}, true},
		{"one very large step", []int{50, 50, 50, 50, 50, 50, 131, 131}, true},
		{"above the bound", []int{501, 501, 501, 501, 501, 501, 501, 501}, true},
		{"too few rounds", []int{50, 50, 50, 50, 50, 50, 50}, true},
	} {
		if err := (quantity{noise: 10, bound: 500}).check(c.values); (err != nil) != c.fails {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}

func TestCheck_FindsInAnHourWhatTheDocumentationSays(t *testing.T) {
	perRound := map[quantity]int{
		heapKiB: 105, heapObjects: 210, anonymousMiB: 2, metricSeries: 5, databaseMiB: 2, inUseKiB: 40,
	}
	for _, q := range quantities {
		var values []int
		for round := range 60 {
			values = append(values, round*max(perRound[q], 1))
		}
		if q.check(values) == nil {
			t.Errorf("%s: no leak found in %v", q.name, values)
		}
	}
}
