package backend

import (
	"errors"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

func newTestCheckpointer() *checkpointer {
	return &checkpointer{limits: checkpointLimits{interval: 100 * time.Millisecond, writes: 10, bytes: 1000}}
}

func testWrite(index proto.Index, writes, bytes int) *Write {
	return &Write{Index: index, Term: 1, Batch: make([]proto.BucketWrite, writes), Bytes: bytes}
}

// TestCheckpointer_AsksAtEachLimit: time, writes, bytes or a wish, and not before.
func TestCheckpointer_AsksAtEachLimit(t *testing.T) {
	start := time.Unix(0, 0)
	cases := map[string]struct {
		writes, bytes int
		after         time.Duration
		wish          bool
		asks          bool
	}{
		"nothing reached":   {writes: 9, bytes: 999, after: 99 * time.Millisecond},
		"interval is over":  {after: 100 * time.Millisecond, asks: true},
		"writes reached":    {writes: 10, asks: true},
		"bytes reached":     {bytes: 1000, asks: true},
		"wished":            {wish: true, asks: true},
		"an empty write, 0": {},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			core := newTestCheckpointer()
			if action, _, _ := core.next(start); action != checkpointIdle {
				t.Fatalf("action %d with nothing to do", action)
			}
			core.admit(start, testWrite(7, c.writes, c.bytes))
			if c.wish && core.want() != 7 {
				t.Fatal("the wish is not for index 7")
			}
			action, index, wait := core.next(start.Add(c.after))
			switch {
			case c.asks && (action != checkpointAsk || index != 7):
				t.Fatalf("action %d for index %d", action, index)
			case !c.asks && (action != checkpointLater || wait != 100*time.Millisecond-c.after):
				t.Fatalf("action %d after %v", action, wait)
			}
		})
	}
}

// TestCheckpointer_CommitsWhatWasConfirmedAndNoMore.
func TestCheckpointer_CommitsWhatWasConfirmedAndNoMore(t *testing.T) {
	now := time.Unix(0, 0)
	core := newTestCheckpointer()
	first := testWrite(3, 1, 10)
	first.ConfState = []byte("conf")
	core.admit(now, first)
	core.admit(now, testWrite(5, 1, 10))
	core.want()
	if action, index, _ := core.next(now); action != checkpointAsk || index != 5 {
		t.Fatalf("action %d for index %d", action, index)
	}
	core.admit(now, testWrite(6, 2, 20)) // after the question
	core.want()
	if action, _, _ := core.next(now); action != checkpointAsked {
		t.Fatalf("action %d while the answer is out", action)
	}
	core.answered(now, 5, nil)
	if action, _, _ := core.next(now); action != checkpointCommit {
		t.Fatalf("action %d after the answer", action)
	}
	plan := core.take()
	if len(plan.writes) != 2 || plan.position.index != 5 || plan.bytes != 20 || !plan.confStateDirty {
		t.Fatalf("plan %+v", plan)
	}
	if action, index, _ := core.next(now); action != checkpointAsk || index != 6 {
		t.Fatalf("action %d for index %d", action, index)
	}
	core.answered(now, 6, nil)
	plan = core.take()
	if len(plan.writes) != 1 || plan.confStateDirty || string(plan.position.confState) != "conf" {
		t.Fatalf("plan %+v", plan)
	}
	if len(core.waiting) != 0 || core.writes != 0 || core.bytes != 0 {
		t.Fatalf("left: %+v", core)
	}
}

// TestCheckpointer_RefusalIsNotRepeatedInACircle: a log that is stopping is asked once per interval.
func TestCheckpointer_RefusalIsNotRepeatedInACircle(t *testing.T) {
	now := time.Unix(0, 0)
	core := newTestCheckpointer()
	core.admit(now, testWrite(1, 1, 1))
	core.want()
	core.next(now)
	core.answered(now, 1, errors.New("stopping"))
	if action, _, wait := core.next(now); action != checkpointLater || wait != 100*time.Millisecond {
		t.Fatalf("action %d after %v", action, wait)
	}
}

// stillLog answers only when it is told to.
type stillLog struct {
	questions chan func(error)
	views     chan dbfile.FileView
}

func (l stillLog) ConfirmCommit(_ proto.Index, done func(error)) { l.questions <- done }
func (l stillLog) DiskFull()                                     {}
func (l stillLog) CompactedPhysically(*CompactedPhysically)      {}
func (l stillLog) Checkpointed(c *Checkpointed) {
	l.views <- c.View
	for _, caller := range c.Callers {
		caller.Reply.Send(struct{}{})
	}
}

func startStill(t *testing.T, clock actors.Clock, file dbfile.File, died func(any)) (stillLog, Client) {
	t.Helper()
	log := stillLog{questions: make(chan func(error), 100), views: make(chan dbfile.FileView, 100)}
	sys := actors.NewSystem(actors.Config{
		Name: "test", Clock: clock, Fatal: func(_ string, reason any, _ []byte) { died(reason) },
	})
	handle, err := Spawn(sys, Config{
		File: file, Log: log, Store: log, Revision: 1, CheckpointWrites: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	return log, handle
}

func emptyHash(reply actors.Reply[HashResult]) *HashRequest {
	return &HashRequest{State: new(history).state(0), Reply: reply}
}

// TestBackend_FailedCommitEndsTheProcess: it is not tried again.
func TestBackend_FailedCommitEndsTheProcess(t *testing.T) {
	full := errors.New("no space left on device")
	commits := 0
	file := modelfile.NewModelFile(modelfile.ModelOptions{AtStep: func(s modelfile.ModelStep) error {
		if s == modelfile.ModelBeforeSync {
			commits++
			return full
		}
		return nil
	}})
	died := make(chan any, 1)
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { died <- reason })
	handle.Write(testWrite(1, 0, 0))
	handle.Hash(emptyHash(actors.NewReply[HashResult]()))
	storetest.Receive(t, log.questions)(nil)
	if err, ok := storetest.Receive(t, died).(error); !ok || !errors.Is(err, full) {
		t.Fatalf("died of %v", err)
	}
	if commits != 1 {
		t.Fatalf("%d commits were tried", commits)
	}
}

// TestBackend_StopReportsWhatTheLogRefused, and leaves it out of the file.
func TestBackend_StopReportsWhatTheLogRefused(t *testing.T) {
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	handle.Write(&Write{Index: 1, Term: 1, Batch: make([]proto.BucketWrite, 0)})
	stopped := make(chan error, 1)
	go func() { stopped <- handle.Stop(storetest.TestContext(t)) }()
	refused := errors.New("the log is closed")
	storetest.Receive(t, log.questions)(refused)
	if err := storetest.Receive(t, stopped); !errors.Is(err, refused) {
		t.Fatalf("stop: %v", err)
	}
	view, err := file.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Release()
	if _, found, _ := view.Append(nil, proto.BucketMeta, schema.MetaConsistentIndex); found {
		t.Fatal("an unconfirmed index is in the file")
	}
	if n := file.OpenViews(); n != 1 {
		t.Fatalf("%d read handles are open, one is ours", n)
	}
}

// TestBackend_HashQueueIsBounded fills it while the log does not answer; all are answered in the end.
func TestBackend_HashQueueIsBounded(t *testing.T) {
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	handle.Write(testWrite(1, 0, 0))
	var replies []actors.Reply[HashResult]
	for range HashesWaitingMax + 5 {
		reply := actors.NewReply[HashResult]()
		handle.Hash(emptyHash(reply))
		replies = append(replies, reply)
	}
	for i := HashesWaitingMax; i < len(replies); i++ {
		if _, err := replies[i].Wait(storetest.TestContext(t)); !errors.Is(err, ErrHashesWaiting) {
			t.Fatalf("request %d: %v", i, err)
		}
	}
	storetest.Receive(t, log.questions)(nil)
	for i := range HashesWaitingMax {
		if _, err := replies[i].Wait(storetest.TestContext(t)); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
	}
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
}

// TestBackend_HandleHeldTooLongIsCutOff: a reader that keeps an old commit loses it after viewAgeMax, the present one
// is never taken away.
func TestBackend_HandleHeldTooLongIsCutOff(t *testing.T) {
	clock := actorstest.NewManualClock()
	log, handle := startStill(t, clock, modelfile.NewModelFile(modelfile.ModelOptions{}),
		func(reason any) { t.Error(reason) })
	first := commitEmpty(t, handle, log, 1)
	second := commitEmpty(t, handle, log, 2)
	read := func(v dbfile.FileView) error {
		_, _, err := v.Append(nil, proto.BucketMeta, schema.MetaTerm)
		return err
	}
	clock.Advance(viewAgeMax - time.Second)
	third := commitEmpty(t, handle, log, 3) // the backend has looked at the ages
	if err := read(first); err != nil {
		t.Fatalf("cut off early: %v", err)
	}
	storetest.WaitUntil(t, "the replaced handles are cut off", func() bool {
		clock.Advance(viewAgeMax)
		return errors.Is(read(first), dbfile.ErrViewCutOff) && errors.Is(read(second), dbfile.ErrViewCutOff)
	})
	fourth := commitEmpty(t, handle, log, 4)
	if err := errors.Join(read(third), read(fourth)); err != nil {
		t.Fatalf("a handle that was the present one until now: %v", err)
	}
	for _, v := range []dbfile.FileView{first, second, third, fourth} {
		v.Release()
	}
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
}

// commitEmpty brings an entry that writes nothing into the file and gives the handle of that commit. The hash makes the
// backend commit without waiting for a limit.
func commitEmpty(t *testing.T, handle Client, log stillLog, index proto.Index) dbfile.FileView {
	t.Helper()
	handle.Write(testWrite(index, 0, 0))
	handle.Hash(emptyHash(actors.NewReply[HashResult]()))
	storetest.Receive(t, log.questions)(nil)
	return storetest.Receive(t, log.views)
}

// TestBackend_FullMailboxIsABrokenInvariant: the store keeps its credit, so a write that does not fit is
// a bug of the sender and says so; a hash request, which a client can repeat, is refused.
func TestBackend_FullMailboxIsABrokenInvariant(t *testing.T) {
	commits := make(chan struct{}, 10)
	goOn := make(chan struct{})
	file := modelfile.NewModelFile(modelfile.ModelOptions{AtStep: func(s modelfile.ModelStep) error {
		if s == modelfile.ModelBeforeWrite {
			commits <- struct{}{}
			<-goOn
		}
		return nil
	}})
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	handle.Write(&Write{Index: 1, Term: 1, Batch: []proto.BucketWrite{storetest.Record(proto.BucketMeta, "a", "b")}})
	storetest.Receive(t, log.questions)(nil)
	storetest.Receive(t, commits) // the backend is inside a commit and takes nothing
	handle.Write(testWrite(2, 0, BackendBytesOutstandingMax+1))
	reply := actors.NewReply[HashResult]()
	handle.Hash(emptyHash(reply))
	if _, err, done := reply.Poll(); !done || !errors.Is(err, actors.ErrFull) {
		t.Errorf("a hash beyond the bound: %v %v", done, err)
	}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("a write beyond the bound was taken")
			}
		}()
		handle.Write(testWrite(3, 0, 1))
	}()
	close(goOn)
	storetest.Receive(t, log.questions)(nil)
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
}

// TestCheckpointer_WaitsAfterARefusal: a log that is ending refuses at once. However much waits, the question comes
// back only after the interval, or on a wish; it would go round in a circle otherwise.
func TestCheckpointer_WaitsAfterARefusal(t *testing.T) {
	now := time.Unix(0, 0)
	core := newTestCheckpointer()
	core.admit(now, testWrite(7, 10, 1000))
	if action, _, _ := core.next(now); action != checkpointAsk {
		t.Fatalf("action %d with limits reached", action)
	}
	core.answered(now, 7, errors.New("refused"))
	if action, _, wait := core.next(now); action != checkpointLater || wait != core.limits.interval {
		t.Fatalf("action %d, %v after the refusal", action, wait)
	}
	if action, _, _ := core.next(now.Add(core.limits.interval)); action != checkpointAsk {
		t.Fatalf("action %d an interval after the refusal", action)
	}
	core.answered(now, 7, errors.New("refused"))
	core.want()
	if action, _, _ := core.next(now); action != checkpointAsk {
		t.Fatalf("action %d on a wish", action)
	}
}

// TestBackend_LargeValuesAreCommittedBeforeTheInterval: the log's fsync waits behind a commit on the same disk, so
// commits of large values are many and small. The clock stands still: only the bytes bring the commit.
func TestBackend_LargeValuesAreCommittedBeforeTheInterval(t *testing.T) {
	const value = 64 << 10
	log := stillLog{questions: make(chan func(error), 100), views: make(chan dbfile.FileView, 100)}
	sys := actors.NewSystem(actors.Config{
		Name: "test", Clock: actorstest.NewManualClock(), Fatal: func(_ string, reason any, _ []byte) { t.Error(reason) },
	})
	handle, err := Spawn(sys, Config{
		File: modelfile.NewModelFile(modelfile.ModelOptions{}), Log: log, Store: log, Revision: 1, Logger: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	// What wakes a backend that does not listen may wait in its mailbox when the bytes for a commit are together.
	const least, most = checkpointBytesMax, checkpointBytesMax + actors.WhisperBytesMax
	for sent := range (most + least) / value {
		if sent*value < least && len(log.questions) > 0 {
			t.Fatalf("a commit was begun with %d bytes", sent*value)
		}
		handle.Write(testWrite(proto.Index(sent+2), 0, value))
		if (sent+1)*value == most {
			storetest.Receive(t, log.questions)(nil)
			storetest.Receive(t, log.views).Release()
		}
	}
	go func() { // what is left is committed at the end
		for question := range log.questions {
			question(nil)
		}
	}()
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
	close(log.questions)
}

// The deletion of ten million keys is one write, and others wait before and behind it.
func TestBackend_TakesAWriteFarAboveTheCredit(t *testing.T) {
	entered, resume := make(chan struct{}, 8), make(chan struct{})
	file := modelfile.NewModelFile(modelfile.ModelOptions{AtStep: func(s modelfile.ModelStep) error {
		if s == modelfile.ModelBeforeWrite {
			entered <- struct{}{}
			<-resume
		}
		return nil
	}})
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	handle.Write(&Write{Index: 1, Term: 1, Batch: []proto.BucketWrite{storetest.Record(proto.BucketMeta, "a", "b")}})
	storetest.Receive(t, log.questions)(nil)
	storetest.Receive(t, entered)
	var outstanding int64
	for _, w := range []*Write{
		testWrite(2, 0, 1), testWrite(3, 0, 10_000_000*mvcc.BackendWriteOverhead), testWrite(4, 0, 1),
	} {
		outstanding += int64(w.Bytes)
		w.Excess = Excess(w.Bytes, outstanding, BackendBytesOutstandingMax) // as the store does
		handle.Write(w)
	}
	close(resume)
	stopped := make(chan error, 1)
	go func() { stopped <- handle.Stop(storetest.TestContext(t)) }()
	for {
		select {
		case confirm := <-log.questions:
			confirm(nil)
		case err := <-stopped:
			if err != nil {
				t.Fatal(err)
			}
			return
		}
	}
}
