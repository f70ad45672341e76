package authactor

import (
	"errors"
	"io"
	"os"
	"sync"
	"testing"
)

// A wait must never miss its own token, whichever processor polls.
func TestPollWaiter_AlwaysWakesAndLeavesItsPipeEmpty(t *testing.T) {
	var waiters sync.WaitGroup
	for range 4 {
		waiters.Go(func() {
			var w pollWaiter
			defer w.close()
			for range 2000 {
				if err := w.awaitToken(); err != nil {
					t.Error(err)
					return
				}
			}
			_ = w.writer.Close()
			if left, err := io.ReadAll(w.reader); err != nil || len(left) > 0 {
				t.Errorf("%d tokens are left: %v", len(left), err)
			}
		})
	}
	waiters.Wait()
}

func TestPollWaiter_ReplacesABrokenPipeAndLeavesNoneOpen(t *testing.T) {
	var w pollWaiter
	w.wait()
	first := w
	_ = first.writer.Close()
	w.wait()
	if err := w.awaitToken(); err != nil {
		t.Fatal(err)
	}
	second := w
	w.close()
	for i, file := range []*os.File{first.reader, second.reader, second.writer} {
		if err := file.Close(); !errors.Is(err, os.ErrClosed) {
			t.Errorf("file %d was still open: %v", i, err)
		}
	}
}
