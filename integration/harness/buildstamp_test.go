//go:build slow

package harness

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestBuildOnce_BuildsAgainOnlyAfterAChange(t *testing.T) {
	root := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(t.TempDir(), root); err != nil {
		t.Fatal(err)
	}
	source := filepath.Join(root, "main.go")
	program := filepath.Join(t.TempDir(), "program")
	nothing := func() error { return nil }
	for _, step := range []struct {
		name    string
		change  func() error
		failure error
		builds  bool
	}{
		{name: "the first call", change: nothing, builds: true},
		{name: "no change", change: nothing},
		{name: "a new source", change: func() error { return os.WriteFile(source, nil, 0o600) }, builds: true},
		{name: "an edit", change: func() error { return os.Chtimes(source, time.Time{}, time.Unix(1, 0)) }, builds: true},
		{name: "a removed program", change: func() error { return os.Remove(program) }, builds: true},
		{name: "a removed source", change: func() error { return os.Remove(source) }, builds: true, failure: os.ErrInvalid},
		{name: "after a failure", change: nothing, builds: true},
	} {
		if err := step.change(); err != nil {
			t.Fatal(err)
		}
		stamp, err := buildStamp(root)
		if err != nil {
			t.Fatal(err)
		}
		built := false
		err = buildOnce(program, stamp, func() error {
			built = true
			return errors.Join(step.failure, os.WriteFile(program, nil, 0o600))
		})
		if built != step.builds || !errors.Is(err, step.failure) {
			t.Fatalf("%s: built %t with error %v, want %t and %v", step.name, built, err, step.builds, step.failure)
		}
	}
}
