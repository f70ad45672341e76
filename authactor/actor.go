package authactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"troupe/actors"
)

// waitingBound limits the bcrypt jobs that wait in one mailbox lane, summed over all workers. If a worker's lane is
// full, further callers block until it has space.
var waitingBound = actors.Bound{Messages: 4096, Bytes: 4 << 20}

// Without a limit, unauthenticated clients could fill the member's memory for requests with waiting logins that have
// huge names or passwords. So an input (name and password) that is larger than inputBytesFree counts against a total of
// inputBytesMax, beyond which it is rejected. Any number of callers with smaller inputs may wait.
const (
	inputBytesFree = 1 << 10
	inputBytesMax  = 4 << 20
)

// Hashing a new password has priority over checking a login, so that root can change a password during a flood of
// logins.
const (
	hashLane  = actors.Control
	loginLane = actors.Normal
)

// message is a *job or a tokenWorkDue.
type message interface{ isMessage() }

type tokenWorkDue struct{}

func (*job) isMessage()         {}
func (tokenWorkDue) isMessage() {}

// job is one bcrypt computation.
type job struct {
	ctx    context.Context
	bytes  int
	run    func()
	reply  actors.Reply[struct{}]
	worker *worker
}

func (j *job) Size() int { return j.bytes }

func (j *job) Abort(err error) {
	j.worker.pending.Add(-1)
	j.reply.Fail(err)
}

// worker is one actor of the bcrypt pool. It runs one computation at a time.
type worker struct {
	client *Client
	ref    actors.Ref[message]
	// pending counts the worker's jobs, both waiting and running.
	pending atomic.Int64
}

func (c *Client) spawnWorkers(sys *actors.System) error {
	n := c.cfg.Workers
	lane := actors.Block[message](actors.Bound{
		Messages: max(1, waitingBound.Messages/n), Bytes: waitingBound.Bytes / int64(n)})
	policy := actors.Lanes(lane, lane)
	for i := range n {
		w := &worker{client: c}
		var err error
		w.ref, err = sys.Spawn(actors.Spec[message]{
			Name: fmt.Sprintf("auth/%d", i+1), Kind: "auth", Policy: policy,
			Behavior: func() actors.Behavior[message] { return w },
			Tick:     func(int) message { return tokenWorkDue{} },
		})
		if err != nil {
			return errors.Join(err, c.Stop(context.Background()))
		}
		c.workers = append(c.workers, w)
	}
	return nil
}

// submit queues a job at the worker with the fewest pending jobs. It blocks while that worker's mailbox is full.
func (c *Client) submit(lane actors.Lane, j *job) {
	byPending := func(a, b *worker) int { return cmp.Compare(a.pending.Load(), b.pending.Load()) }
	j.worker = slices.MinFunc(c.workers, byPending)
	j.worker.pending.Add(1)
	if err := j.worker.ref.Offer(j.ctx, lane, j); err != nil {
		j.Abort(err)
	}
}

// compute runs the function run on a bcrypt worker, and waits for it. bytes is the size of the function's input. If
// compute returns an error, run may still be running, so the caller must not read the variables that run writes.
func (c *Client) compute(ctx context.Context, lane actors.Lane, bytes int, run func()) error {
	if bytes > inputBytesFree {
		defer c.inputBytes.Add(-int64(bytes))
		if c.inputBytes.Add(int64(bytes)) > inputBytesMax {
			c.rejected.Inc()
			return ErrTooManyLogins
		}
	}
	j := &job{ctx: ctx, bytes: bytes, run: run, reply: actors.NewReply[struct{}]()}
	c.submit(lane, j)
	_, err := j.worker.ref.Await(ctx, j.reply)
	return err
}

func (c *Client) pending() (jobs int64) {
	for _, w := range c.workers {
		jobs += w.pending.Load()
	}
	return jobs
}

// signal sets the flag due, and makes the first worker call doTokenWork. The caller thus does not have to wait for a
// sweep of the token table or for a write to the server log.
func (c *Client) signal(due *atomic.Bool) {
	due.Store(true)
	c.workers[0].ref.Tick()
}

func (c *Client) doTokenWork() {
	if c.sweepDue.Swap(false) {
		c.simple.sweep()
	}
	if c.warningDue.Swap(false) {
		c.cfg.Logger.Warn().Int64("dropped", c.simple.dropped.Swap(0)).Int64("kept", c.simple.tokens.len()).
			Msg("memory is short: dropped valid auth tokens, whose clients must log in again; " +
				"lower --auth-token-ttl, use JWTs, or give the member more memory")
	}
}

func (*worker) Start(actors.Self[message]) error { return nil }
func (*worker) Stop()                            {}

func (w *worker) Handle(_ actors.Self[message], batch []message) {
	for _, m := range batch {
		switch j, isJob := m.(*job); {
		case !isJob:
			w.client.doTokenWork()
		case w.client.stopping.Load():
			j.Abort(actors.ErrStopped)
		case j.ctx.Err() != nil:
			j.Abort(context.Cause(j.ctx))
		default:
			j.run()
			w.client.computed.Inc()
			w.pending.Add(-1)
			j.reply.Send(struct{}{})
		}
	}
}
