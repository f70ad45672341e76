package backend

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// hasher computes hashes, one job at a time. A hash waits for the commit of the writes that were sent before it, and
// reads that commit's handle. Deletions of a later compaction cannot be in it, because they start only after the commit
// that stored its scheduled revision.
type hasher struct {
	part
	waiting []waitingHash   // for a commit
	ready   []*hashJob      // have their handle
	running dbfile.FileView // the handle that the job reads; nil while there is none
	// unhashed is the last compaction while its hash is not known and the next compaction has not begun.
	unhashed *compactionHash
	// ahead is how many more compactions start their hash unasked.
	ahead int
}

// waitingHash waits until the file holds its index.
type waitingHash struct {
	request *HashRequest
	after   proto.Index
}

func (h *hasher) busy() bool { return h.running != nil }

// reads reports whether the running hash reads that handle.
func (h *hasher) reads(view dbfile.FileView) bool { return view == h.running }

// admit answers what needs no file, and queues the rest behind the commit of everything sent before it.
func (h *hasher) admit(m *HashRequest) {
	revision := m.Revision
	if m.LastCompaction || revision > 0 && revision <= m.State.Compacted {
		h.ahead = hashesAhead
	}
	if m.LastCompaction {
		if h.unhashed == nil {
			m.Reply.Send(HashResult{})
			return
		}
		revision = h.unhashed.revision
	}
	if result, found := h.cfg.Stored.at(revision); found && !m.Whole {
		result.Revision = m.State.Revision
		m.Reply.Send(result)
		return
	}
	ofCompaction := !m.Whole && h.unhashed != nil && h.unhashed.revision == revision
	switch {
	case revision > 0 && revision < m.State.Compacted && !ofCompaction:
		m.Reply.Fail(schema.ErrCompacted)
	case revision > m.State.Revision:
		m.Reply.Fail(schema.ErrFutureRevision)
	case len(h.waiting)+len(h.ready) >= HashesWaitingMax:
		m.Reply.Fail(ErrHashesWaiting)
	case ofCompaction:
		h.queueCompaction(m.Reply, m.State.Revision)
	default:
		h.waiting = append(h.waiting, waitingHash{request: m, after: h.b.core.want()})
	}
}

// compactionBegins forgets the last compaction, whose hash cannot be computed once the next one deletes.
func (h *hasher) compactionBegins() { h.unhashed = nil }

// compactionEnded computes the hash of a compaction that has just ended if that is cheap, starts it if it is likely to
// be asked for, and otherwise keeps what a later request needs. c is nil for a resumed compaction, which has no hash.
func (h *hasher) compactionEnded(c *compactionHash) {
	if c == nil {
		return
	}
	wanted := h.ahead > 0 || len(c.deleted) > hashRunsMax
	h.ahead = max(h.ahead-1, 0)
	if h.cfg.File.Sizes().InUse <= h.cfg.HashAtOnceBytes {
		if result, err := c.compute(h.b.view); err == nil { // else a request will get the error
			h.cfg.Stored.add(result)
			return
		}
	}
	h.unhashed = c
	if wanted && len(h.ready) == 0 {
		h.queueCompaction(actors.NewReply[HashResult](), 0)
		h.advance()
	}
}

// queueCompaction has the hash of the last compaction computed and stored, even if the caller leaves.
func (h *hasher) queueCompaction(reply actors.Reply[HashResult], current proto.Revision) {
	c, stored := h.unhashed, h.cfg.Stored
	h.queue(reply, nil, current, h.metrics.hashRevision, func(view dbfile.FileView) (HashResult, error) {
		if result, found := stored.at(c.revision); found { // by the job before this one
			return result, nil
		}
		result, err := c.compute(view)
		if err == nil {
			stored.add(result)
		}
		return result, err
	})
}

// queueRequested has Hash or HashKV computed for the state of the request.
func (h *hasher) queueRequested(m *HashRequest) {
	if m.Whole {
		h.queue(m.Reply, m.Left, m.State.Revision, h.metrics.hash, func(view dbfile.FileView) (HashResult, error) {
			sum, err := hashWholeFile(view)
			return HashResult{Hash: sum}, err
		})
		return
	}
	seconds := h.metrics.hashRevision
	h.queue(m.Reply, m.Left, m.State.Revision, seconds, func(view dbfile.FileView) (HashResult, error) {
		rule := HashRule{Revision: m.Revision, Compacted: m.State.Compacted}
		if rule.Revision == 0 {
			rule.Revision = m.State.Revision
		}
		rule.Keep = mvcc.HashKeep(m.State, rule.Revision) // may walk the index, so not in the actor's turn
		sum, err := HashKeyValues(view, rule)
		return HashResult{Hash: sum, CompactRevision: rule.Compacted, HashRevision: rule.Revision}, err
	})
}

// queue gives a hash the handle of the last commit.
func (h *hasher) queue(
	reply actors.Reply[HashResult], left func() error, current proto.Revision, seconds prometheus.Observer,
	compute func(dbfile.FileView) (HashResult, error),
) {
	actors.Must(h.b.view.Retain(), "the handle of the last commit is gone")
	h.ready = append(h.ready, &hashJob{
		compute: compute, view: h.b.view, reply: reply, left: left, current: current, seconds: seconds,
	})
}

// advance gives every hash whose writes are in the file its handle, at once and before a later compaction can delete
// what it counts, and starts the first when no other runs.
func (h *hasher) advance() {
	for len(h.waiting) > 0 && h.b.filed.index >= h.waiting[0].after && !h.b.viewEnded() {
		h.queueRequested(h.waiting[0].request)
		h.waiting[0] = waitingHash{}
		h.waiting = h.waiting[1:]
	}
	if h.running != nil || len(h.ready) == 0 {
		return
	}
	job, env := h.ready[0], h.environment
	h.ready[0] = nil
	h.running, h.ready = job.view, h.ready[1:]
	h.b.startJob(jobHash, func(ctx context.Context) backendMessage {
		job.run(env.self.Now, env.pacer(ctx))
		return hashDone{}
	})
}

// ended takes the job's report.
func (h *hasher) ended() {
	h.running = nil
	if h.unhashed == nil {
		return
	}
	if _, known := h.cfg.Stored.at(h.unhashed.revision); known {
		h.unhashed = nil
	}
}

// failWaiting answers those that wait for a commit.
func (h *hasher) failWaiting(err error) {
	for _, w := range h.waiting {
		w.request.Reply.Fail(err)
	}
	h.waiting = nil
}

// drop forgets the database that an install replaces. Hashes that have their handle finish on it.
func (h *hasher) drop() {
	h.unhashed = nil
	h.cfg.Stored.clear()
	h.failWaiting(dbfile.ErrViewCutOff) // the client asks again
}

// stop answers all but the running hash, which answers by itself.
func (h *hasher) stop() {
	h.failWaiting(actors.ErrStopped)
	for _, j := range h.ready {
		j.view.Release()
		j.reply.Fail(actors.ErrStopped)
	}
}

// hashJob is all that the job of one hash needs.
type hashJob struct {
	compute func(dbfile.FileView) (HashResult, error)
	view    dbfile.FileView // one reference
	reply   actors.Reply[HashResult]
	left    func() error   // nil if the result is of use without the caller
	current proto.Revision // for the header
	seconds prometheus.Observer
}

func (j *hashJob) run(now func() time.Time, pace func() error) {
	defer j.view.Release()
	start := now()
	if j.left == nil {
		j.left = func() error { return nil }
	}
	h, err := HashResult{}, j.left()
	if err == nil {
		h, err = j.compute(&restingView{FileView: j.view, rest: func() error { return cmp.Or(pace(), j.left()) }})
	}
	if err != nil {
		j.reply.Fail(err)
		return
	}
	j.seconds.Observe(now().Sub(start).Seconds())
	h.Revision = j.current
	j.reply.Send(h)
}
