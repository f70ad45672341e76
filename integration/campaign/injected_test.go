//go:build long

package main

import (
	"os"
	"strings"
	"testing"

	"troupe/integration/internal/history"
	"troupe/integration/internal/injected"
)

func TestSearch_FindsInjectedBugs(t *testing.T) {
	t.Chdir("../..")
	t.Setenv("TROUPE_TEST_BINARY", "")
	t.Run("durability, on a real member", func(t *testing.T) {
		t.Setenv("TROUPE_TEST_MISTAKE", "lost-write")
		requireFound(t, "durability", string(history.Durability)+": ")
	})
	t.Run("consensus, in the simulator", func(t *testing.T) {
		root, err := os.Getwd()
		must(t, err)
		overlay, err := injected.Overlay(root, t.TempDir(), "lost-write-not-repeated")
		must(t, err)
		t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -overlay="+overlay)
		requireFound(t, "sim-leader-failures/failovers", " violated")
	})
}

func requireFound(t *testing.T, line, violation string) {
	var report strings.Builder
	err := run([]string{"search", "minutes=0", "all=true", "seed=1", "only=" + line, "logs=" + t.TempDir()}, &report)
	t.Log(&report)
	if err == nil || replayAll(t, report.String(), violation) != 1 {
		t.Errorf("the search has printed no replay command: %v", err)
	}
}
