package backend

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// admitHash answers what needs no file, and queues the rest behind the commit of everything sent before it.
func (b *backend) admitHash(m *HashRequest) {
	revision := m.Revision
	if m.LastCompaction || revision > 0 && revision <= m.State.Compacted {
		b.hashAhead = hashesAhead
	}
	if m.LastCompaction {
		if b.unhashed == nil {
			m.Reply.Send(HashResult{})
			return
		}
		revision = b.unhashed.revision
	}
	if h, found := b.cfg.Stored.at(revision); found && !m.Whole {
		h.Revision = m.State.Revision
		m.Reply.Send(h)
		return
	}
	ofCompaction := !m.Whole && b.unhashed != nil && b.unhashed.revision == revision
	switch {
	case revision > 0 && revision < m.State.Compacted && !ofCompaction:
		m.Reply.Fail(schema.ErrCompacted)
	case revision > m.State.Revision:
		m.Reply.Fail(schema.ErrFutureRevision)
	case len(b.hashes)+len(b.hashJobs) >= HashesWaitingMax:
		m.Reply.Fail(ErrHashesWaiting)
	case ofCompaction:
		b.queueCompactionHash(m.Reply, m.State.Revision)
	default:
		b.hashes = append(b.hashes, waitingHash{request: m, after: b.core.want()})
	}
}

// hashCompaction computes the hash of a compaction that has just ended if that is cheap, starts it if it is likely to
// be asked for, and otherwise keeps what a later request needs. c is nil for a resumed compaction, which has no hash.
func (b *backend) hashCompaction(c *compactionHash) {
	if c == nil {
		return
	}
	wanted := b.hashAhead > 0 || len(c.deleted) > hashRunsMax
	b.hashAhead = max(b.hashAhead-1, 0)
	if b.cfg.File.Sizes().InUse <= b.cfg.HashAtOnceBytes {
		if h, err := c.compute(b.view); err == nil { // else a request will get the error
			b.cfg.Stored.add(h)
			return
		}
	}
	b.unhashed = c
	if wanted && len(b.hashJobs) == 0 {
		b.queueCompactionHash(actors.NewReply[HashResult](), 0)
		b.startHash()
	}
}

// queueCompactionHash has the hash of the last compaction computed and stored, even if the caller leaves.
func (b *backend) queueCompactionHash(reply actors.Reply[HashResult], current proto.Revision) {
	c, stored := b.unhashed, b.cfg.Stored
	b.queueHash(reply, nil, current, b.metrics.hashRevision, func(view dbfile.FileView) (HashResult, error) {
		if h, found := stored.at(c.revision); found { // by the job before this one
			return h, nil
		}
		h, err := c.compute(view)
		if err == nil {
			stored.add(h)
		}
		return h, err
	})
}

// queueRequestedHash has Hash or HashKV computed for the state of the request.
func (b *backend) queueRequestedHash(m *HashRequest) {
	if m.Whole {
		b.queueHash(m.Reply, m.Left, m.State.Revision, b.metrics.hash, func(view dbfile.FileView) (HashResult, error) {
			sum, err := hashWholeFile(view)
			return HashResult{Hash: sum}, err
		})
		return
	}
	seconds := b.metrics.hashRevision
	b.queueHash(m.Reply, m.Left, m.State.Revision, seconds, func(view dbfile.FileView) (HashResult, error) {
		rule := HashRule{Revision: m.Revision, Compacted: m.State.Compacted}
		if rule.Revision == 0 {
			rule.Revision = m.State.Revision
		}
		rule.Keep = mvcc.HashKeep(m.State, rule.Revision) // may walk the index, so not in the actor's turn
		sum, err := HashKeyValues(view, rule)
		return HashResult{Hash: sum, CompactRevision: rule.Compacted, HashRevision: rule.Revision}, err
	})
}

// queueHash gives a hash the handle of the last commit.
func (b *backend) queueHash(
	reply actors.Reply[HashResult], left func() error, current proto.Revision, seconds prometheus.Observer,
	compute func(dbfile.FileView) (HashResult, error),
) {
	actors.Must(b.view.Retain(), "the handle of the last commit is gone")
	b.hashJobs = append(b.hashJobs, &hashJob{
		compute: compute, view: b.view, reply: reply, left: left, current: current, seconds: seconds,
	})
}

// startHash gives every hash whose writes are in the file its handle, at once and before a later compaction can delete
// what it counts, and hands the first to the worker when that is free.
func (b *backend) startHash() {
	for len(b.hashes) > 0 && b.filed.index >= b.hashes[0].after && !b.viewEnded() {
		b.queueRequestedHash(b.hashes[0].request)
		b.hashes[0] = waitingHash{}
		b.hashes = b.hashes[1:]
	}
	if b.hashing != nil || len(b.hashJobs) == 0 {
		return
	}
	job, now, pause := b.hashJobs[0], b.self.Now, b.cfg.pause
	b.hashJobs[0] = nil
	b.hashing, b.hashJobs = job.view, b.hashJobs[1:]
	b.startJob(jobHash, func(ctx context.Context) backendMessage {
		job.run(now, pacer(ctx, now, pause))
		return hashDone{}
	})
}

// hashEnded takes the worker's report.
func (b *backend) hashEnded() {
	b.hashing = nil
	if b.unhashed == nil {
		return
	}
	if _, known := b.cfg.Stored.at(b.unhashed.revision); known {
		b.unhashed = nil
	}
}

// hashJob is all that the hash worker needs.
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
	view := &restingView{FileView: j.view, rest: pace, left: j.left}
	h, err := HashResult{}, view.callerLeft()
	if err == nil {
		h, err = j.compute(view)
	}
	if err != nil {
		j.reply.Fail(err)
		return
	}
	j.seconds.Observe(now().Sub(start).Seconds())
	h.Revision = j.current
	j.reply.Send(h)
}
