package backend

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/storetest"
)

// pausedBackend runs on a bbolt database of several batches. Its jobs hang in each pause until the test resumes them.
type pausedBackend struct {
	Client
	sys            *actors.System
	clock          *actorstest.ManualClock
	file           *boltfile.File
	paused, resume chan struct{}
}

func newPausedBackend(t *testing.T) *pausedBackend {
	b := &pausedBackend{clock: actorstest.NewManualClock(), paused: make(chan struct{}), resume: make(chan struct{})}
	var err error
	b.file, err = boltfile.Open(filepath.Join(t.TempDir(), "db"), boltfile.Options{AddressBytes: 64 << 20, NoSync: true})
	storetest.NoError(t, err)
	fillFile(t, b.file, 200, 100_000)
	b.sys = actors.NewSystem(actors.Config{Name: "test", Clock: b.clock})
	store := realStore{}
	b.Client, err = Spawn(b.sys, Config{File: b.file, Log: store, Store: store, Revision: 1, pause: b.pause})
	storetest.NoError(t, err)
	t.Cleanup(func() { storetest.NoError(t, errors.Join(b.Stop(storetest.TestContext(t)), b.file.Close())) })
	return b
}

// pause hangs until resume is sent to or closed, whether the job is cancelled or not.
func (b *pausedBackend) pause(ctx context.Context, _ time.Duration) error {
	select {
	case b.paused <- struct{}{}:
		<-b.resume
	case <-b.resume:
	}
	return context.Cause(ctx)
}

// jobStarters make a backend start the job of that name.
var jobStarters = map[string]func(Client){
	"hash": func(c Client) {
		c.Hash(&HashRequest{Whole: true, State: new(history).state(0), Reply: actors.NewReply[HashResult]()})
	},
	"copy snapshot": func(c Client) { c.Snapshot(&SnapshotFile{Reply: actors.ReplyTo(closeSnapshot)}) },
	"defragment":    func(c Client) { c.Defragment(&DefragmentFile{Reply: actors.NewReply[struct{}]()}) },
}

func closeSnapshot(s *Snapshot, err error) {
	if err == nil {
		_ = s.Close()
	}
}

func TestTraffic_PausesOnlySoonAfterARequest(t *testing.T) {
	var traffic Traffic
	now := time.Unix(1, 0)
	for i, c := range []struct {
		request             bool
		after, wanted, want time.Duration
	}{
		{false, 0, time.Millisecond, 0},
		{true, time.Hour, time.Millisecond, time.Millisecond},
		{false, idleAfter, time.Hour, pauseMax},
		{false, 1, time.Millisecond, 0},
		{true, 0, time.Millisecond, time.Millisecond},
	} {
		if c.request {
			traffic.Note()
		}
		now = now.Add(c.after)
		if got := traffic.Pause(now, c.wanted); got != c.want {
			t.Errorf("step %d: a pause of %v, want %v", i, got, c.want)
		}
	}
}

func TestJobs_AreStuckOnlyWithoutProgress(t *testing.T) {
	for name, start := range jobStarters {
		t.Run(name, func(t *testing.T) {
			b := newPausedBackend(t)
			defer close(b.resume)
			start(b)
			storetest.Receive(t, b.paused)
			b.clock.Advance(time.Minute)
			if jobs := b.sys.Snapshot()[0].Jobs; len(jobs) != 1 || jobs[0].Name != name || !jobs[0].Stuck(b.clock.Now()) {
				t.Fatalf("after a minute in one batch: %+v", jobs)
			}
			b.resume <- struct{}{}
			storetest.Receive(t, b.paused)
			if job := b.sys.Snapshot()[0].Jobs[0]; job.Stuck(b.clock.Now()) || b.clock.Now().Sub(job.Since) != time.Minute {
				t.Errorf("after the next batch: %+v", job)
			}
		})
	}
}

func TestStop_WaitsForTheJobs(t *testing.T) {
	for name, start := range jobStarters {
		t.Run(name, func(t *testing.T) {
			b := newPausedBackend(t)
			start(b)
			storetest.Receive(t, b.paused)
			finish := &finishBackend{reply: actors.NewReply[struct{}]()}
			storetest.NoError(t, b.Client.(*Ref).Ref.Tell(actors.Normal, finish))
			for range 2 { // the second is refused in a later turn than the one that took the stop
				late := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
				b.Defragment(late)
				if _, err := late.Reply.Wait(storetest.TestContext(t)); !errors.Is(err, actors.ErrStopped) {
					t.Errorf("a request after the stop: %v", err)
				}
			}
			if _, _, done := finish.reply.Poll(); done {
				t.Error("the stop was answered while the job ran")
			}
			b.resume <- struct{}{} // once: the job is cancelled, and does not pause again
			_, err := finish.reply.Wait(storetest.TestContext(t))
			storetest.NoError(t, err)
		})
	}
}

// The job that a stop leaves behind could still rename its copy, so no other process may open the database.
func TestStop_ThatTimesOutLeavesTheDatabaseOpenForItsJob(t *testing.T) {
	b := newPausedBackend(t)
	jobStarters["defragment"](b)
	storetest.Receive(t, b.paused)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	if err := b.Stop(expired); !errors.Is(err, context.Canceled) {
		t.Fatalf("stop: %v", err)
	}
	storetest.NoError(t, b.Client.(*Ref).Ref.Stop(storetest.TestContext(t)))
	storetest.NoError(t, b.file.Close())
	locked := func() bool {
		file, err := boltfile.Open(b.file.Path(), boltfile.Options{AddressBytes: 64 << 20, LockWait: time.Millisecond})
		if errors.Is(err, dbfile.ErrLocked) {
			return true
		}
		storetest.NoError(t, err)
		storetest.NoError(t, file.Close())
		return false
	}
	if !locked() {
		t.Error("the database was closed under the job")
	}
	close(b.resume)
	storetest.WaitUntil(t, "the job's end closes the database", func() bool { return !locked() })
	storetest.WantList(t, "other files", storetest.FilesBeside(t, b.file.Path()))
}

func TestReclaim_IsAJobOfTheBackend(t *testing.T) {
	b := newSteppedBackend(t, Config{File: storetest.OpenTestFile(t, boltfile.Options{NoSync: true})})
	jobStarters["defragment"](b.handle)
	b.pass(0)
	b.work()
	jobs := b.stage.Sys.Picture(1).Kinds[0].Jobs
	if !slices.ContainsFunc(jobs, func(j actors.JobSums) bool { return j.Name == "reclaim" && j.Running == 0 }) {
		t.Errorf("no job has closed the replaced database: %+v", jobs)
	}
}
