package api

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestSnapshot_ClientThatReadsNothingIsEndedSomeDay: the watch over a sender ends it after the time, and not while it
// moves, however slowly.
func TestSnapshot_ClientThatReadsNothingIsEndedSomeDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &snapshotSender{stream: &stream{ctx: t.Context()}}
		ended := make(chan error, 1)
		go func() { ended <- s.watch(make(chan error), snapshotStallMax, func() bool { return false }) }()
		for range 20 {
			s.sent.Add(1)
			time.Sleep(snapshotStallMax - time.Second)
			synctest.Wait()
			if len(ended) > 0 {
				t.Fatalf("ended while it moved: %v", <-ended)
			}
		}
		time.Sleep(2 * snapshotStallMax)
		synctest.Wait()
		if len(ended) == 0 {
			t.Fatal("not ended although nothing moves")
		}
		if err := <-ended; !errors.Is(err, errSnapshotStalled) {
			t.Fatalf("ended by %v", err)
		}
	})
}
