//go:build compat

package continuousbackup

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"troupe/cmd/s3test"
	"troupe/integration/harness"
)

func TestRestore_FromSeaweedFS(t *testing.T) {
	t.Parallel()
	bucket := s3test.StartSeaweed(t, harness.FreeAddress)
	restoreAtRandom(t, newBackup(t, bucket.URL("cluster"), bucket.Env()...), *seed+1)
}

func TestRestore_FromFaultyS3(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	misbehave(t, fake)
	restoreAtRandom(t, newBackup(t, fake.URL("cluster"), fake.Env()...), *seed+2)
	requests, faults := fake.Counts()
	t.Logf("%d of %d requests met a fault", faults, requests)
	if faults == 0 {
		t.Error("the store did not misbehave")
	}
}

// misbehave gives the fake short pages, and every kind of fault in turn, until the test ends. No request meets a fault
// twice in a row, so troupectl cannot run out of attempts by chance.
func misbehave(t *testing.T, fake *s3test.Fake) {
	const faultEvery, pageSize, turn = 10, 7, 200 * time.Millisecond
	requests, failedLast := 0, map[string]bool{}
	only := func(r *http.Request) bool {
		requests++
		name := r.Method + r.RequestURI
		failedLast[name] = requests%faultEvery == 0 && !failedLast[name]
		return failedLast[name]
	}
	faults := []s3test.Fault{
		s3test.Fail, s3test.Stall, s3test.FailAfterStore, s3test.StallBody, s3test.CutBody, s3test.Conflict,
	}
	var changer sync.WaitGroup
	t.Cleanup(changer.Wait)
	changer.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			fake.Set(s3test.Behavior{Fault: faults[i%len(faults)], Only: only, PageSize: pageSize})
			time.Sleep(turn)
		}
	})
}
