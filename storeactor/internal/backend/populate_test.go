package backend

import (
	"errors"
	"testing"

	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
)

type mappedFile struct {
	dbfile.File
	steps, calls int
	err          error
}

func (f *mappedFile) Unpopulated() bool { return f.steps > 0 }

func (f *mappedFile) Populate() error {
	f.calls++
	if f.err == nil {
		f.steps--
	}
	return f.err
}

func TestPopulate_FollowsCommitsAndPausesAfterAFailure(t *testing.T) {
	file := &mappedFile{File: modelfile.NewModelFile(modelfile.ModelOptions{}), steps: 3}
	b := newSteppedBackend(t, Config{File: file})
	expect := func(when string, calls int) {
		t.Helper()
		if file.calls != calls {
			t.Fatalf("%s: %d calls, want %d", when, file.calls, calls)
		}
	}
	b.write(recordsOf(1, 1))
	expect("after a commit", 3)
	file.steps = 2
	file.err = errors.ErrUnsupported
	b.write(recordsOf(1, 1))
	b.write(recordsOf(1, 1))
	expect("after a failure", 4)
	file.err = nil
	b.pass(populateRetry)
	b.write(recordsOf(1, 1))
	expect("after the pause", 6)
}
