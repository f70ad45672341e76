package backend

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestRemoveLeftovers_TakesOnlyWhatACrashLeft.
func TestRemoveLeftovers_TakesOnlyWhatACrashLeft(t *testing.T) {
	dir := t.TempDir()
	keep := []string{"0000000000000001-0000000000000005.snap", "0000000000000005.snap.db", "db", "x.broken"}
	for _, name := range append([]string{"tmp123", "db.tmp.456"}, keep...) {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	removed, err := RemoveLeftovers(dir)
	if err != nil || !slices.Equal(removed, []string{"db.tmp.456", "tmp123"}) {
		t.Fatalf("removed %q: %v", removed, err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var left []string
	for _, e := range entries {
		left = append(left, e.Name())
	}
	if !slices.Equal(left, keep) {
		t.Fatalf("left %q", left)
	}
}
