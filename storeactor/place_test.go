package storeactor

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestMisplaced(t *testing.T) {
	succeeds := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "db")
	var file File
	alarms := ""
	file, err := OpenBoltFile(path, BoltOptions{AtCopyStep: func(CopyStep) error {
		alarms += Misplaced(file)
		return nil
	}})
	succeeds(err)
	replacement, err := file.Copy()
	succeeds(err)
	_, err = replacement.Become()
	succeeds(err)
	if alarms+Misplaced(file) != "" {
		t.Error("replacing the database with its copy raises an alarm")
	}

	late, err := file.Copy()
	succeeds(err, os.Remove(path))
	if Misplaced(file) != path {
		t.Error("a deleted database raises no alarm")
	}
	succeeds(os.WriteFile(path, []byte("foreign"), 0o600))
	if renamed, err := late.Become(); renamed || err == nil {
		t.Error("a copy has replaced a foreign file")
	}
	if _, err := file.Copy(); err == nil {
		t.Error("a copy was created beside a foreign file")
	}
	succeeds(late.Discard(), file.Close())
}
