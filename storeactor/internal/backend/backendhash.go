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

// hasher computes hashes of the database, one job at a time. A request for a hash of the current data waits until the
// writes that were sent before it are committed, and then uses a read transaction on that commit. That transaction
// cannot contain deletions of a later compaction, because those start only after the commit that stores the
// compaction's scheduled revision.
type hasher struct {
	part
	waiting []waitingHash   // requests that wait for a commit
	ready   []*hashJob      // jobs that have their read handle
	running dbfile.FileView // the read handle of the running job, or nil
	// unhashed describes the last compaction, as long as its hash has not been computed and the next compaction has not
	// begun.
	unhashed *compactionHash
	// ahead is the number of further compactions whose hash is computed without a request.
	ahead int
}

// waitingHash is a hash request that waits until the database holds the index after.
type waitingHash struct {
	request *HashRequest
	after   proto.Index
}

func (h *hasher) busy() bool { return h.running != nil }

// reads reports whether the running hash job uses the given read handle.
func (h *hasher) reads(view dbfile.FileView) bool { return view == h.running }

// admit handles a hash request. It responds at once if the result is stored, if the requested hash is not available, or
// if too many requests are waiting. For the hash of the last compaction, it queues a job at once. Any other request
// waits until all writes that were sent before it are committed.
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

// compactionBegins forgets the previous compaction, whose hash cannot be computed once the new compaction deletes
// records.
func (h *hasher) compactionBegins() { h.unhashed = nil }

// compactionEnded decides when the hash of a compaction that has just ended is computed:
//   - at once, if the database is small;
//   - in a job that starts now, if a request is likely or c takes much memory, provided that no other hash job is
//     queued;
//   - otherwise when a request arrives, for which c is kept.
//
// c is nil for a compaction that has no hash, such as one that was resumed after a restart.
func (h *hasher) compactionEnded(c *compactionHash) {
	if c == nil {
		return
	}
	wanted := h.ahead > 0 || len(c.deleted) > hashRunsMax
	h.ahead = max(h.ahead-1, 0)
	if h.cfg.File.Sizes().InUse <= h.cfg.HashAtOnceBytes {
		if result, err := c.compute(h.b.view); err == nil { // after an error, a later request tries again and gets the error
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

// queueCompaction queues a job that computes and stores the hash of the last compaction. The job finishes even if the
// caller stops waiting.
func (h *hasher) queueCompaction(reply actors.Reply[HashResult], current proto.Revision) {
	c, stored := h.unhashed, h.cfg.Stored
	h.queue(reply, nil, current, h.metrics.hashRevision, func(view dbfile.FileView) (HashResult, error) {
		if result, found := stored.at(c.revision); found { // an earlier job has stored it
			return result, nil
		}
		result, err := c.compute(view)
		if err == nil {
			stored.add(result)
		}
		return result, err
	})
}

// queueRequested queues a job that computes Hash or HashKV for the state in the request.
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
		rule.Keep = mvcc.HashKeep(m.State, rule.Revision) // this may walk the index, so it runs in the job
		sum, err := HashKeyValues(view, rule)
		return HashResult{Hash: sum, CompactRevision: rule.Compacted, HashRevision: rule.Revision}, err
	})
}

// queue adds a hash job to h.ready, with a reference to the read handle of the last commit.
func (h *hasher) queue(
	reply actors.Reply[HashResult], left func() error, current proto.Revision, seconds prometheus.Observer,
	compute func(dbfile.FileView) (HashResult, error),
) {
	actors.Must(h.b.view.Retain(), "the handle of the last commit is gone")
	h.ready = append(h.ready, &hashJob{
		compute: compute, view: h.b.view, reply: reply, left: left, current: current, seconds: seconds,
	})
}

// advance gives the read transaction of the last commit to every waiting request whose writes have been committed. That
// must happen before a later compaction can delete records that the hash covers. If that transaction has been revoked,
// the requests wait for its replacement. If no hash job is running, advance also starts the next job.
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

// ended records that the running hash job has finished.
func (h *hasher) ended() {
	h.running = nil
	if h.unhashed == nil {
		return
	}
	if _, known := h.cfg.Stored.at(h.unhashed.revision); known {
		h.unhashed = nil
	}
}

// failWaiting fails the hash requests that wait for a commit.
func (h *hasher) failWaiting(err error) {
	for _, w := range h.waiting {
		w.request.Reply.Fail(err)
	}
	h.waiting = nil
}

// drop forgets the state of the database that a snapshot install replaces. Hash jobs that already have their read
// handle finish on the old database.
func (h *hasher) drop() {
	h.unhashed = nil
	h.cfg.Stored.clear()
	h.failWaiting(dbfile.ErrViewCutOff) // the Client retries after this error
}

// stop fails all hash requests except that of the running job, which sends its own response.
func (h *hasher) stop() {
	h.failWaiting(actors.ErrStopped)
	for _, j := range h.ready {
		j.view.Release()
		j.reply.Fail(actors.ErrStopped)
	}
}

// hashJob holds the inputs of the job that computes one hash.
type hashJob struct {
	compute func(dbfile.FileView) (HashResult, error)
	view    dbfile.FileView // the job owns one reference
	reply   actors.Reply[HashResult]
	left    func() error   // fails once the caller has left; nil if the result is needed anyway
	current proto.Revision // the revision for the response header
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
