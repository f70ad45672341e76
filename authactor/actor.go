package authactor

import (
	"context"
	"errors"
	"slices"

	"troupe/actors"
)

// waitingBound limits the mailbox and each queue. It lets a thousand clients log in together after a restart.
var waitingBound = actors.Bound{Messages: 1024, Bytes: 4 << 20}

// message is a *job, a jobDone or a policyChanged.
type message interface{ isMessage() }

type (
	jobDone       struct{}
	policyChanged struct{}
)

func (*job) isMessage()          {}
func (jobDone) isMessage()       {}
func (policyChanged) isMessage() {}

// jobKind selects a queue. The queues take turns, so that a flood of logins cannot block a password change.
type jobKind int

const (
	compareJob jobKind = iota
	hashJob
	jobKinds
)

// job is one bcrypt computation.
type job struct {
	ctx   context.Context
	kind  jobKind
	bytes int
	run   func()
	reply actors.Reply[struct{}]
}

func (j *job) Size() int       { return j.bytes }
func (j *job) Abort(err error) { j.reply.Fail(err) }

// compute runs a function on the pool; bytes is the size of its input. After an error the function may still be
// running, so the caller must not read its results.
func (c *Client) compute(ctx context.Context, kind jobKind, bytes int, run func()) error {
	j := &job{ctx: ctx, kind: kind, bytes: bytes, run: run, reply: actors.NewReply[struct{}]()}
	err := c.ref.Tell(actors.Normal, j)
	if err == nil {
		_, err = actors.Await(ctx, c.ref, j.reply)
	}
	if errors.Is(err, actors.ErrFull) {
		c.rejected.Inc()
		return ErrTooManyLogins
	}
	return err
}

// jobQueue holds the jobs that wait for a worker, oldest first.
type jobQueue struct {
	jobs  []*job
	bytes int64
}

func (q *jobQueue) push(j *job) {
	if len(q.jobs) >= waitingBound.Messages || q.bytes >= waitingBound.Bytes {
		j.Abort(actors.ErrFull)
		return
	}
	q.jobs, q.bytes = append(q.jobs, j), q.bytes+int64(j.bytes)
}

// pop drops all jobs whose callers have gone, and returns the oldest of the rest or nil.
func (q *jobQueue) pop() (next *job) {
	q.jobs = slices.DeleteFunc(q.jobs, func(j *job) bool {
		switch {
		case j.ctx.Err() != nil:
			j.Abort(context.Cause(j.ctx))
		case next == nil:
			next = j
		default:
			return false
		}
		q.bytes -= int64(j.bytes)
		return true
	})
	return next
}

// authActor admits jobs and hands them to workers.
type authActor struct {
	client  *Client
	queues  [jobKinds]jobQueue
	last    jobKind // the queue that was tried last
	running int
}

func actorSpec(c *Client) actors.Spec[message] {
	// The control lane holds at most one jobDone for each worker, so it is never full.
	control := actors.Bound{Messages: c.cfg.Workers + 64, Bytes: 1 << 20}
	return actors.Spec[message]{
		Name:     "auth",
		Policy:   actors.Lanes(actors.Reject[message](control), actors.Reject[message](waitingBound)),
		Behavior: func() actors.Behavior[message] { return &authActor{client: c} },
		Tick:     func(int) message { return policyChanged{} },
	}
}

func (*authActor) Start(actors.Self[message]) error { return nil }

func (a *authActor) Handle(self actors.Self[message], batch []message) {
	for _, m := range batch {
		switch m := m.(type) {
		case *job:
			a.queues[m.kind].push(m)
		case jobDone:
			a.running--
		case policyChanged:
			a.client.simple.sweep()
		}
	}
	a.startJobs(self.Ref())
	a.client.pending.Store(int64(a.running + a.waiting()))
}

func (a *authActor) waiting() int {
	return len(a.queues[compareJob].jobs) + len(a.queues[hashJob].jobs)
}

func (a *authActor) startJobs(ref actors.Ref[message]) {
	for a.running < a.client.cfg.Workers && a.waiting() > 0 {
		a.last = (a.last + 1) % jobKinds
		j := a.queues[a.last].pop()
		if j == nil {
			continue
		}
		a.running++
		a.client.cfg.Work(func() {
			j.run()
			_ = ref.Tell(actors.Control, jobDone{}) // fails only after the actor has stopped
			j.reply.Send(struct{}{})
		})
	}
}

func (a *authActor) Stop() {
	for _, q := range a.queues {
		for _, j := range q.jobs {
			j.Abort(actors.ErrStopped)
		}
	}
	a.client.pending.Store(0)
}
