package watchactor

import "troupe/proto"

// etcd sends one response for each revision to a watch that keeps up, and clients rely on that: some read only the
// first event of a response. etcd joins several revisions into one response in two cases. The first is history that the
// watch has asked for. The second is a backlog that has filled the stream's queue of 128 responses and gRPC's window of
// 64 KiB. troupe joins revisions in the first case too. In the second case, it joins them only at a larger backlog than
// etcd does.
//
// Whether or not revisions are joined, a Frame, the unit that Stream.Next returns, takes the events that are waiting
// for its watch together, and only marks where each response ends. So many responses share the cost of one frame's
// locks, reservation, wake-up and write.

// Boundary is the end of one response within a frame.
type Boundary struct {
	// Revision is the revision of the response's events, and the revision in the response's header.
	Revision proto.Revision
	// End is the offset in the frame's encoded events at which this response's last event ends.
	End int
}

// separate sets f.Boundaries so that each revision of the frame becomes a separate response. spans must be the spans of
// which the frame consists.
func (f *Frame) separate(spans ...span) {
	first := spans[0].run.marks[spans[0].start].revision
	last := spans[len(spans)-1].last()
	if first == last {
		return
	}
	f.Boundaries = make([]Boundary, 0, min(f.events, int(last-first)+1))
	before := 0 // the total size of the earlier spans
	for _, s := range spans {
		marks := s.run.marks[s.start:s.end]
		shift := before - s.run.offset(s.start)
		for i, mark := range marks {
			if i+1 == len(marks) || marks[i+1].revision != mark.revision {
				f.Boundaries = append(f.Boundaries, Boundary{mark.revision, mark.end + shift})
			}
		}
		before += s.bytes()
	}
}

// revisionsMax returns an upper bound on the number of revisions in the span.
func (s span) revisionsMax() int { return min(s.end-s.start, s.run.revisions) }

// frameMemory returns the memory to reserve for a frame that has events of the given total size, in the given number of
// revisions.
func frameMemory(bytes, revisions int) int { return bytes + (revisions-1)*boundaryBytes }

// JoinLater sets by how many bytes the stream's backlog may exceed the usual threshold before the stream joins several
// revisions into one response. It is for a transport that buffers less here than it would on etcd.
func (s *Stream) JoinLater(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.joinLater = bytes
}

// joinsLive reports whether the stream joins several revisions from a watch's ring (its buffer of live events) into one
// response, because of the stream's backlog. As in etcd, a stream that has begun to join revisions continues to do so
// until it has caught up.
func (s *Stream) joinsLive(w *watch) bool {
	if s.joining {
		return true
	}
	b := s.client.cfg.bounds
	unread := s.reader.Stats()
	if unread.Bytes > b.separateBytes+s.joinLater {
		s.joining = unread.Depth > b.separateEntries || w.unreadRevisions() > b.separateRevisions
	}
	return s.joining
}

// unreadRevisions counts the revisions in the ring entries that the watch has not yet sent completely.
func (w *watch) unreadRevisions() (count int) {
	w.cursor.Peek(func(r *run, _ int64) bool {
		count += r.revisions
		return true
	})
	return count
}

// joinsHistory reports whether the stream joins the revisions of a chunk of history into one response. from is the
// watch's next revision, and current is the store's revision. Reading history is not enough reason to join, because a
// watch that keeps up also reads history, for the revisions that its ring (its buffer of live events) lacks.
func (s *Stream) joinsHistory(w *watch, history *piece, from, current proto.Revision) bool {
	b := s.client.cfg.bounds
	asked := from <= w.created
	// The distance current-from includes the revisions of other keys. So it shows a backlog only if the watch has many
	// events too.
	busy := history.through != history.revision && history.run.bytes >= b.catchupBytes/8
	farBehind := busy && int(current-from) > b.separateRevisions
	return asked || farBehind || s.joining
}
