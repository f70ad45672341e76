package archiveactor

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/proto"
	"troupe/raftactor"
)

// writer is the log job with its state. Only one run is under way at a time.
type writer struct {
	cfg     *Config
	archive archive.Archive
	builder *archive.Builder
	metrics *metrics
	now     func() time.Time

	// head is the last known segment of a chain that holds this member's history, or nil.
	head *archive.Header
	// moved is when this member saw the head change.
	moved time.Time
	// pending is the next segment. It is sent unchanged until the store has answered, so that a request that arrives
	// late cannot put other content under its name.
	pending *archive.Object
	// overtaken is set from when another member has taken the next segment's name until that segment has been read.
	overtaken bool
	search
}

func newWriter(cfg *Config, m *metrics, now func() time.Time) *writer {
	return &writer{cfg: cfg, archive: archive.Archive{Store: cfg.Store}, builder: archive.NewBuilder(cfg.Recipients),
		metrics: m, now: now}
}

// flush is the order for one run of the log job.
type flush struct {
	marks []archive.Moment
	// idle is set if nothing was applied since the last run, so that a quorum must confirm that the member is up to date.
	idle bool
	// final is set when the member stops.
	final bool
}

// flushed is the result of a run.
type flushed struct {
	head  *archive.Header
	links []link
	// writing is set if this member is the one that continues the chain.
	writing bool
	// confirmed is the moment that a quorum has confirmed, if any.
	confirmed archive.Moment
	// more asks for the next run at once.
	more bool
	err  error
}

func (w *writer) run(ctx context.Context, f flush) (r flushed) {
	if f.idle && !f.final && w.head != nil && w.linearize(ctx) == nil {
		r.confirmed = w.position()
		f.marks = append(f.marks, r.confirmed)
	}
	r.more, r.err = w.step(ctx, f)
	r.head, r.links, r.writing = w.head, w.links, w.writing()
	w.cfg.Source.Retain(w.neededAfter())
	return r
}

func (w *writer) step(ctx context.Context, f flush) (more bool, err error) {
	if w.pending != nil {
		err := w.send(ctx)
		return w.head != nil, err
	}
	if w.head == nil {
		return w.join(ctx)
	}
	if !w.writing() {
		atEnd, err := w.follow(ctx)
		if err != nil || !atEnd || !w.takeoverDue(f) {
			return w.head == nil, err
		}
		// The next segment is also absent if the chain was pruned beyond it while this member could not look.
		if _, err := w.archive.SegmentHeader(ctx, w.head.Chain(), w.head.Segment.Number); err != nil {
			return true, w.leaveIfUnusable(err)
		}
	}
	return w.append(ctx, f)
}

func (w *writer) writing() bool {
	return w.head != nil && !w.overtaken && w.head.Member == w.cfg.Member.String() && !w.head.Segment.Final
}

// takeoverDue reports whether a standby has to write the next segment.
func (w *writer) takeoverDue(f flush) bool {
	now, delay := w.now(), w.cfg.takeoverDelay()
	if f.final || w.head.Segment.Final {
		return true
	}
	if lacking := f.marks[countThrough(f.marks, w.head.Segment.Last):]; len(lacking) > 0 {
		return now.Sub(w.moved) >= delay && now.Sub(lacking[0].Time) >= delay
	}
	return now.Sub(w.moved) >= idleInterval+2*delay
}

// append writes the next segment, if one is due.
func (w *writer) append(ctx context.Context, f flush) (more bool, err error) {
	before := w.head.Segment
	if len(f.marks) == 0 {
		return false, nil
	}
	last := f.marks[len(f.marks)-1]
	if last.Index < before.Last || last.Index == before.Last && last.Time.Sub(before.End.Time).Abs() < idleInterval {
		return false, nil
	}
	segment := &archive.Segment{Number: before.Number + 1, After: before.Last, Last: before.Last,
		LastTerm: before.LastTerm, Anchor: before.Anchor, End: before.End, LogBytes: before.LogBytes}
	if err := w.fill(ctx, segment, f.marks); errors.Is(err, raftactor.ErrNotRetained) {
		w.leave(fmt.Sprintf("the WAL no longer holds entry %d", before.Last+1))
		return true, nil
	} else if err != nil {
		return false, err
	}
	more = segment.Last < last.Index
	segment.Final = f.final && !more
	err = w.seal(archive.Header{Name: archive.SegmentName(w.head.Chain(), segment.Number), Series: w.head.Series,
		Previous: w.head.Checksum, Segment: segment})
	if err == nil {
		err = w.send(ctx)
	}
	return more || w.overtaken, err
}

// fill adds entries to the builder and the segment, up to the last mark or the size of an object.
func (w *writer) fill(ctx context.Context, s *archive.Segment, marks []archive.Moment) error {
	w.builder.Reset()
	through, next := marks[len(marks)-1].Index, 0
	for s.Last < through && w.builder.Len() < archive.ObjectBytes {
		entries, err := w.cfg.Source.Read(ctx, s.Last, through)
		if err != nil && s.Last > s.After {
			break // what was read is kept, and the next segment meets the error
		} else if err != nil {
			return fmt.Errorf("read the WAL: %w", err)
		}
		for _, e := range entries {
			s.Last, s.LastTerm = proto.Index(e.GetIndex()), proto.Term(e.GetTerm())
			for marks[next].Index < s.Last {
				next++
			}
			if err := w.builder.Add(archive.Entry{Entry: e, Time: marks[next].Time}); err != nil {
				return err
			}
		}
		if anchor, ok := lastAnchor(entries); ok {
			s.Anchor = anchor
		}
	}
	if n := countThrough(marks, s.Last); n > 0 && marks[n-1].Index >= s.End.Index {
		s.End = stored(marks[n-1])
	}
	s.LogBytes += w.builder.Len()
	return nil
}

// lastAnchor identifies the last of the entries that holds a request.
func lastAnchor(entries []*raftpb.Entry) (archive.Anchor, bool) {
	for _, e := range slices.Backward(entries) {
		if id := raftactor.RequestIDOf(e); id != 0 {
			return archive.Anchor{Index: proto.Index(e.GetIndex()), Request: id, Bytes: len(e.GetData())}, true
		}
	}
	return archive.Anchor{}, false
}

func (w *writer) seal(h archive.Header) error {
	h.Member = w.cfg.Member.String()
	object, err := w.builder.Seal(h)
	if err == nil {
		w.pending = &object
	}
	return err
}

// send stores the pending segment. If its name is taken, the next run reads the segment that is there, which may be
// this member's own earlier attempt.
func (w *writer) send(ctx context.Context) error {
	h := w.pending.Header
	err := w.archive.Store.Create(ctx, h.Name, w.pending.Data)
	if errors.Is(err, objectstore.ErrExists) {
		w.pending, w.overtaken = nil, w.head != nil
		return nil
	} else if err != nil {
		return err
	}
	w.metrics.written.Add(float64(len(w.pending.Data)))
	w.pending = nil
	w.adopt(ctx, h)
	return nil
}

// follow reads the segments that another member has added, and reports whether the head is now the chain's last.
func (w *writer) follow(ctx context.Context) (atEnd bool, err error) {
	h := w.head
	for range followMax {
		next, err := w.archive.SegmentHeader(ctx, h.Chain(), h.Segment.Number+1)
		if atEnd = errors.Is(err, archive.ErrMissing); atEnd {
			break
		}
		if err == nil {
			err = next.Follows(h)
		}
		if archive.Unusable(err) {
			w.broken = link{h.Chain(), h.Series}
		}
		if err != nil {
			return false, w.leaveIfUnusable(err)
		}
		h = next
	}
	overtaken := w.overtaken
	if w.overtaken = false; h == w.head && overtaken {
		return false, fmt.Errorf("the store has %s, but does not return it",
			archive.SegmentName(h.Chain(), h.Segment.Number+1))
	} else if h == w.head {
		return true, nil
	}
	switch verdict, err := w.compare(ctx, h); verdict {
	case ours:
		w.adopt(ctx, h)
		return atEnd, nil
	case unconfirmed:
		return false, err
	default:
		w.leave("this member's WAL does not match " + h.Name)
		return false, nil
	}
}

func (w *writer) leaveIfUnusable(err error) error {
	if !archive.Unusable(err) {
		return err
	}
	w.leave(err.Error())
	return nil
}

// neededAfter returns the index after which the WAL is needed to check and continue the chain.
func (w *writer) neededAfter() proto.Index {
	h := w.head
	if h == nil && w.pending != nil {
		h = w.pending.Header
	}
	switch {
	case h != nil:
		return max(1, h.Segment.Anchor.Index) - 1
	case w.owner != "" && len(w.links) == 0:
		return math.MaxUint64
	}
	return 0
}

func (w *writer) linearize(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return w.cfg.Source.Linearize(ctx)
}

func (w *writer) position() archive.Moment {
	index, revision := w.cfg.Source.Position()
	return archive.Moment{Index: index, Revision: revision, Time: w.now()}
}
