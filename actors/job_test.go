package actors_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"troupe/actors"
	"troupe/actors/actorstest"
)

// held is a system whose jobs run only when the test says so.
type held struct {
	*stage
	*actorstest.Stepper
	jobs []func()
}

func (h *held) ScheduleJob(_, _ string, run func()) { h.jobs = append(h.jobs, run) }

func newHeld(t *testing.T) *held {
	s := newStage(t, 1)
	h := &held{stage: s, Stepper: s.steps}
	s.sys = actors.NewSystem(actors.Config{Dispatcher: h, Clock: s.clock,
		Fatal: func(actor string, _ any, stack []byte) { s.fatal = append(s.fatal, actor+string(stack)) }})
	return h
}

// inTurn runs do in a turn of the actor, and lets the actors rest.
func (s *stage) inTurn(ref actors.Ref[*note], do func(actors.Self[*note])) {
	s.t.Helper()
	tell(s.t, ref, actors.Normal, &note{do: do}, nil)
	s.run()
}

func jobOf(name string, result *note, body func(context.Context)) actors.Job[*note] {
	return actors.Job[*note]{Name: name, Run: func(ctx context.Context) *note {
		body(ctx)
		return result
	}}
}

func starts(job actors.Job[*note]) func(actors.Self[*note]) {
	return func(self actors.Self[*note]) { self.Go(job) }
}

func TestJob_EndsAsOneMessageInAFullMailboxToo(t *testing.T) {
	for name, policy := range map[string]actors.Policy[*note]{
		"reject": actors.Reject[*note](bound(1)), "drop": actors.Drop[*note](bound(1)), "resync": resynced(bound(1)),
	} {
		t.Run(name, func(t *testing.T) {
			h, result := newHeld(t), asked(0, 1)
			ref := h.spawn(actors.Spec[*note]{Policy: policy})
			h.inTurn(ref, starts(jobOf("hash", result, func(context.Context) {})))
			tell(t, ref, actors.Normal, &note{}, nil)
			h.jobs[0]()
			h.run()
			if n, err := result.answers.Load(), result.failed(); n != 1 || err != nil {
				t.Fatalf("handled %d times, with %v", n, err)
			}
			if jobs := statsOf(t, h.sys, "actor").Jobs; len(jobs) != 0 {
				t.Fatalf("still shown: %v", jobs)
			}
		})
	}
}

func TestJob_Cancellation(t *testing.T) {
	errOutdated := errors.New("outdated")
	for _, c := range []struct {
		name           string
		event          func(h *held, ref actors.Ref[*note])
		cause, aborted error
	}{
		{"other name", func(h *held, ref actors.Ref[*note]) {
			h.inTurn(ref, func(self actors.Self[*note]) { self.Cancel("hash", errOutdated) })
		}, nil, nil},
		{"by name", func(h *held, ref actors.Ref[*note]) {
			h.inTurn(ref, func(self actors.Self[*note]) { self.Cancel("upload", errOutdated) })
		}, errOutdated, nil},
		{"timeout", func(h *held, _ actors.Ref[*note]) { h.clock.Advance(time.Minute) }, context.DeadlineExceeded, nil},
		{"stop", func(_ *held, ref actors.Ref[*note]) { ref.Retire() }, actors.ErrStopped, actors.ErrStopped},
		{"restart", func(h *held, ref actors.Ref[*note]) {
			h.inTurn(ref, func(actors.Self[*note]) { panic("broken") })
		}, actors.ErrStopped, actors.ErrStopped},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, result := newHeld(t), asked(0, 1)
			ref := h.spawn(actors.Spec[*note]{Policy: actors.Reject[*note](bound(4)), OnPanic: actors.RestartActor})
			var cause error
			job := jobOf("upload", result, func(ctx context.Context) { cause = actors.Pause(ctx, time.Hour) })
			job.Timeout = time.Minute
			h.inTurn(ref, starts(job))
			c.event(h, ref)
			h.run()
			h.jobs[0]()
			h.run()
			if !errors.Is(cause, c.cause) || !errors.Is(result.failed(), c.aborted) || result.answers.Load() != 1 {
				t.Fatalf("cause %v; %d answers, with %v", cause, result.answers.Load(), result.failed())
			}
			if _, armed := h.clock.Next(); armed {
				t.Fatal("the timeout is still armed")
			}
		})
	}
}

func brokenJob(context.Context) { panic("broken") }

func TestJob_PanicGoesToTheSupervisor(t *testing.T) {
	for _, reaction := range []actors.OnPanic{actors.FailStop, actors.StopActor, actors.RestartActor} {
		t.Run(reaction.String(), func(t *testing.T) {
			h := newHeld(t)
			var ended, cause error
			ref := h.spawn(actors.Spec[*note]{Policy: actors.Reject[*note](bound(4)), OnPanic: reaction,
				Stopped: func(err error) { ended = err }})
			h.inTurn(ref, starts(jobOf("first", nil, brokenJob)))
			h.inTurn(ref, starts(jobOf("second", nil, func(ctx context.Context) {
				cause = context.Cause(ctx)
				panic("broken too")
			})))
			for _, job := range h.jobs {
				job()
				h.run()
			}
			if !errors.Is(cause, actors.ErrStopped) {
				t.Errorf("the other job's context ended with %v", cause)
			}
			if reaction == actors.RestartActor {
				if n := statsOf(t, h.sys, "actor").Restarts; n != 1 || ended != nil {
					t.Fatalf("%d restarts, end %v; the old behaviour's second job must not count", n, ended)
				}
			} else if !errors.Is(ended, actors.ErrPanicked) {
				t.Fatalf("the actor ended with %v", ended)
			}
			if fatal := strings.Contains(strings.Join(h.fatal, ""), "brokenJob"); fatal != (reaction == actors.FailStop) {
				t.Fatalf("the Fatal hook got %q", h.fatal)
			}
		})
	}
}

func TestJob_IsStuckOnlyWithoutProgress(t *testing.T) {
	h := newHeld(t)
	ref := h.spawn(actors.Spec[*note]{Policy: actors.Reject[*note](bound(4))})
	expect := func(want actors.Condition) {
		t.Helper()
		p := h.sys.Picture(1)
		if kind, actor := p.Kinds[0].Worst, p.Actors[0].Condition(p.At); kind != want || actor != want {
			t.Fatalf("the kind is %v and the actor %v, want %v", kind, actor, want)
		}
	}
	waits := jobOf("wait", &note{}, func(context.Context) {})
	waits.StuckAfter = actors.Never
	h.inTurn(ref, starts(waits))
	h.inTurn(ref, starts(jobOf("upload", &note{}, func(ctx context.Context) {
		for range 3 {
			h.clock.Advance(20 * time.Second)
			expect(actors.Calm)
			actors.Progress(context.WithoutCancel(ctx))
		}
		h.clock.Advance(30 * time.Second)
		expect(actors.Stuck)
		if err := testutil.CollectAndCompare(h.sys.Collector(), strings.NewReader(`
# HELP troupe_actor_job_age_seconds Age of the oldest job that is running now.
# TYPE troupe_actor_job_age_seconds gauge
troupe_actor_job_age_seconds{kind="actor",name="upload"} 90
troupe_actor_job_age_seconds{kind="actor",name="wait"} 90
# HELP troupe_actor_jobs_stuck Running jobs that have made no progress for longer than they should.
# TYPE troupe_actor_jobs_stuck gauge
troupe_actor_jobs_stuck{kind="actor",name="upload"} 1
troupe_actor_jobs_stuck{kind="actor",name="wait"} 0
`), "troupe_actor_job_age_seconds", "troupe_actor_jobs_stuck"); err != nil {
			t.Error(err)
		}
	})))
	h.jobs[1]()
	h.run()
	expect(actors.Calm)
	if got, want := h.sys.Picture(0).Kinds[0].Jobs[0], (actors.JobSums{Name: "upload", Started: 1}); got != want {
		t.Fatalf("after its end: %+v", got)
	}
}

func TestJob_TheSeedOrdersJobs(t *testing.T) {
	order := func(seed uint64) (names string) {
		s := newStage(t, seed)
		s.inTurn(s.spawn(actors.Spec[*note]{Policy: actors.Reject[*note](bound(4))}), func(self actors.Self[*note]) {
			for _, name := range []string{"a", "b", "c"} {
				self.Go(jobOf(name, &note{}, func(context.Context) { names += name }))
			}
		})
		return names
	}
	seen := map[string]bool{}
	for seed := range uint64(50) {
		got := order(seed)
		if again := order(seed); again != got {
			t.Fatalf("seed %d gave %s, then %s", seed, got, again)
		}
		seen[got] = true
	}
	if len(seen) != 6 {
		t.Fatalf("orders: %v", seen)
	}
}

func TestJob_StopDoesNotWaitForIt(t *testing.T) {
	ref := mustSpawn(t, actors.NewSystem(actors.Config{}), actors.Spec[*note]{Policy: actors.Reject[*note](bound(4))})
	release, result := make(chan struct{}), &note{reply: actors.NewReply[int]()}
	tell(t, ref, actors.Normal, &note{do: starts(jobOf("upload", result, func(ctx context.Context) {
		_ = actors.Pause(ctx, time.Hour)
		<-release
	}))}, nil)
	if err := ref.Stop(soon(t)); err != nil {
		t.Fatal(err)
	}
	close(release)
	if _, err := result.reply.Wait(soon(t)); !errors.Is(err, actors.ErrStopped) {
		t.Fatalf("the job's message got %v", err)
	}
}

func TestArm_OneTimerPerName(t *testing.T) {
	s := newStage(t, 1)
	var r recorder
	var self actors.Self[*note]
	s.spawn(actors.Spec[*note]{Policy: actors.Reject[*note](bound(1)), Behavior: func() actors.Behavior[*note] {
		b := r.behavior().(*script)
		b.start = func(own actors.Self[*note]) error {
			self = own
			return nil
		}
		return b
	}})
	self.Arm("retry", time.Second, &note{id: 1})
	self.Arm("retry", 2*time.Second, &note{id: 2})
	self.Arm("flush", time.Second, &note{id: 3})
	self.Arm("dropped", time.Second, &note{id: 4})
	self.Disarm("dropped")
	self.Arm("now", time.Second, &note{id: 5})
	self.Arm("now", 0, &note{id: 6})
	s.run()
	r.want(t, "6")
	s.clock.Advance(time.Second)
	s.run()
	r.want(t, "3")
	if !self.Armed("retry") || self.Armed("flush") || self.Armed("dropped") || self.Armed("now") {
		t.Fatal("only retry is armed")
	}
	s.clock.Advance(time.Hour)
	s.run()
	r.want(t, "2")
}
