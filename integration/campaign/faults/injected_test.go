//go:build long

package faults

import (
	"slices"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/internal/history"
	"troupe/integration/internal/injected"
)

// injectedRounds bounds how often each fault is tried against one mistake.
const injectedRounds = 4

// TestInjectedBugs runs the preset "guarantees" on a daemon with one mistake, until the checker finds it.
func TestInjectedBugs(t *testing.T) {
	for _, mistake := range injected.Mistakes {
		t.Run(mistake.Name, func(t *testing.T) {
			program, err := harness.BuildWithMistake(mistake.Name)
			if err != nil {
				t.Fatal(err)
			}
			pattern := "^(kill|freeze|pause|cut off) (the leader|a follower)$"
			needCalm := []history.Guarantee{history.LeaseEnds, history.WaiterLeaves, history.WatchOrder}
			if slices.Contains(needCalm, mistake.Breaks) {
				pattern = "keep pausing"
			}
			r := newRun(t, plan{seed: *seed, programs: clustertest.Of(3, harness.Troupe), election: time.Second,
				episodes: each(pattern)})
			for _, m := range r.Members {
				m.UseProgram(program)
			}
			r.start()
			r.startWorkload()
			for _, e := range slices.Repeat(r.episodes, injectedRounds) {
				r.play(e)
				if found := r.load.History.Check().Of(mistake.Breaks); len(found) > 0 {
					t.Log(found[0])
					return
				}
			}
			t.Errorf("%q seems to hold", mistake.Breaks)
		})
	}
}
