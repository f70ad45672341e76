package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"troupe/actors"
	"troupe/actors/actorstest"
)

// tally returns how many records of each user the lines stand for.
func tally(t *testing.T, text []byte) map[string]uint64 {
	t.Helper()
	records := map[string]uint64{}
	for l := range bytes.Lines(text) {
		var r recordJSON
		must(t, json.Unmarshal(l, &r))
		records[r.User] += max(1, r.Count)
	}
	return records
}

func denial(user, remote string, targets ...Target) Record {
	return Record{Kind: Denial, User: user, Remote: remote, Targets: targets, Unprivileged: true}
}

func TestLog_MergesAFloodAndNothingElse(t *testing.T) {
	disk, steps, clock := &smallDisk{free: 1 << 30}, actorstest.NewStepper(1), actorstest.NewManualClock()
	l, err := spawn(actors.NewSystem(actors.Config{Dispatcher: steps, Clock: clock}), nil, &writer{out: disk})
	must(t, err)
	record := func(r Record) {
		l.Record(r)
		steps.Run(100)
	}
	pass := func(d time.Duration) {
		for range d / mergeInterval {
			clock.Advance(mergeInterval)
			steps.Run(100)
		}
	}
	const flood = 5000
	for i := range flood {
		record(denial("shop", fmt.Sprint("192.0.2.1:", i), Target{Key: fmt.Append(nil, i)}))
	}
	record(denial("pay", "192.0.2.1:1"))
	clock.Advance(gatherTime)
	steps.Run(100)
	if len(disk.data) > allowanceBytes+1000 || tally(t, disk.data)["pay"] != 1 {
		t.Fatalf("%d bytes stand for %v", len(disk.data), tally(t, disk.data))
	}
	pass(mergeInterval)
	if got := tally(t, disk.data)["shop"]; got != flood {
		t.Errorf("the lines stand for %d of %d denials", got, flood)
	}

	disk.data = nil
	for range flood {
		record(Record{Kind: Write, User: "shop", Remote: "192.0.2.1:1"})
	}
	pass(forgetAfter)
	record(denial("shop", "192.0.2.1:1"))
	if lines := len(summarize(disk.data)); lines != flood+1 {
		t.Errorf("%d lines for %d writes and a denial after a pause", lines, flood)
	}
}

func TestLog_BoundsLargeDenialsFromManyAddresses(t *testing.T) {
	disk, steps := &smallDisk{free: 1 << 30}, actorstest.NewStepper(1)
	l, err := spawn(actors.NewSystem(actors.Config{Dispatcher: steps}), nil, &writer{out: disk})
	must(t, err)
	const flood = 1000
	targets := slices.Repeat([]Target{{Key: bytes.Repeat([]byte("k"), keyBytesMax)}}, 8)
	for i := range flood {
		l.Record(denial("shop", fmt.Sprintf("[2001:db8::%x]:1", i), targets...))
		if steps.Run(100); i == 0 && len(disk.data) == 0 {
			t.Error("the first denial waits")
		}
	}
	must(t, l.Stop(within(t)))
	if got := tally(t, disk.data)["shop"]; got != flood || len(disk.data) > callersMax*1000 {
		t.Errorf("%d bytes stand for %d of %d denials", len(disk.data), got, flood)
	}
}
