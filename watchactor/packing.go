package watchactor

import "troupe/proto"

// etcd sends a watch that keeps up one response for each revision, and clients rely on that: some read only the first
// event of a response. It joins revisions in two cases: for history that the watch has asked for, and after the
// stream's queue of 128 responses and gRPC's 64 KiB were full. Here they are joined in the first case, and at larger
// backlogs than the second.
//
// Either way a frame takes all that waits for its watch, and only says where its responses end. So a frame's locks,
// reservation, wake-up and write are paid once for many responses.

// Boundary is the end of one response within a frame.
type Boundary struct {
	// Revision is that of the response's events, and of its header.
	Revision proto.Revision
	// End counts the bytes of the frame's events, up to the last of this response.
	End int
}

// separate makes each revision of a frame a response of its own. The frame consists of the spans.
func (f *Frame) separate(spans ...span) {
	first := spans[0].run.marks[spans[0].start].revision
	last := spans[len(spans)-1].last()
	if first == last {
		return
	}
	f.Boundaries = make([]Boundary, 0, min(f.events, int(last-first)+1))
	before := 0 // the bytes of earlier spans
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

// revisionsMax returns at least the number of the span's revisions.
func (s span) revisionsMax() int { return min(s.end-s.start, s.run.revisions) }

// frameMemory returns what to reserve for events of that size, in so many revisions.
func frameMemory(bytes, revisions int) int { return bytes + (revisions-1)*boundaryBytes }

// JoinLater lets so many more bytes wait before the stream joins revisions. It is for a transport that holds less than
// it would on etcd.
func (s *Stream) JoinLater(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.joinLater = bytes
}

// joinsLive reports whether a watch gets several revisions from its ring in one response. As in etcd, a stream that has
// begun to join goes on until it has caught up.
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

// unreadRevisions counts the revisions of the entries that the watch has yet to finish.
func (w *watch) unreadRevisions() (count int) {
	w.cursor.Peek(func(r *run, _ int64) bool {
		count += r.revisions
		return true
	})
	return count
}

// joinsHistory is joinsLive for a piece of history, from a revision on. A watch that keeps up reads history too, for
// gaps.
func (s *Stream) joinsHistory(w *watch, history *piece, from, current proto.Revision) bool {
	b := s.client.cfg.bounds
	asked := from <= w.created
	// The distance counts other keys' revisions too, so it says nothing of a watch with few events.
	busy := history.through != history.revision && history.run.bytes >= b.catchupBytes/8
	farBehind := busy && int(current-from) > b.separateRevisions
	return asked || farBehind || s.joining
}
