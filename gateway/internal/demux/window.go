package demux

import (
	"container/list"

	"golang.org/x/net/http2"
)

// heldStream is the output of a stream that is held back until the client's connection window allows it. Its first
// frame is always a DATA frame.
type heldStream struct {
	id     uint32
	side   *side
	frames []byte // already translated for the client
	sent   int    // payload bytes of the first frame that have been sent
	data   int64  // DATA payload bytes that remain to be sent
	place  *list.Element
}

// heldStreams holds the streams that wait for the client's connection window. Buffering their frames here lets a
// server's other frames overtake them.
type heldStreams struct {
	byID  map[uint32]*heldStream
	order list.List // the *heldStream values, in the order in which they may send
	bytes int       // the total memory of all held streams
}

func (h *heldStreams) empty() bool { return h.order.Len() == 0 }

// add queues frames behind the frames that are already held for the same stream. data is the number of DATA payload
// bytes in frames.
func (h *heldStreams) add(s *side, frames []byte, data int) {
	id := frame(frames).stream()
	stream := h.byID[id]
	if stream == nil {
		if h.byID == nil {
			h.byID = make(map[uint32]*heldStream)
		}
		stream = &heldStream{id: id, side: s}
		h.byID[id], stream.place = stream, h.order.PushBack(stream)
		h.bytes += heldStreamBytes
	}
	stream.frames = append(stream.frames, frames...)
	stream.data += int64(data)
	s.held += int64(data)
	h.bytes += len(frames)
}

// remove drops a stream and all its remaining frames.
func (h *heldStreams) remove(id uint32) {
	stream := h.byID[id]
	if stream == nil {
		return
	}
	stream.side.held -= stream.data
	h.bytes -= heldStreamBytes + len(stream.frames)
	h.order.Remove(stream.place)
	delete(h.byID, id)
	if h.empty() {
		h.byID = nil // free the map, because a Go map never shrinks
	}
}

// sendData adds as much of the DATA frame f to out as the client's window allows, starting at the offset from in its
// payload. n is the number of payload bytes added, and all is true if nothing remains. Padding is not handled, because
// neither server pads its frames.
func (c *shared) sendData(f frame, from int, out *buffer) (n int, all bool) {
	rest := f.payload()[from:]
	n = int(min(int64(len(rest)), c.window))
	c.window -= int64(n)
	switch {
	case n == len(rest):
		out.addFrame(http2.FrameData, http2.Flags(f[4]), f.stream(), rest)
	case n > 0:
		out.addFrame(http2.FrameData, 0, f.stream(), rest[:n])
	}
	return n, n == len(rest)
}

// translateData sends a server's DATA frame, and holds what does not fit.
func (s *side) translateData(f frame, out *buffer) {
	c := s.shared
	s.window -= int64(f.length())
	// Queue the frame behind the held frames of its stream, or behind other streams that already wait for the window.
	if c.held.byID[f.stream()] != nil || !c.held.empty() && f.length() > 0 {
		c.held.add(s, f, f.length())
	} else if n, all := c.sendData(f, 0, out); !all {
		c.held.add(s, f, f.length()-n)
		c.held.byID[f.stream()].sent = n
	}
}

// mayRelease reports whether release has anything to send.
func (c *shared) mayRelease() bool { return !c.held.empty() && c.window > 0 }

// release adds to out the held frames that the window allows. The streams take turns, one DATA frame each.
func (c *shared) release(out *buffer) {
	for c.mayRelease() {
		stream := c.held.order.Front().Value.(*heldStream)
		f := frame(stream.frames)
		n, all := c.sendData(f, stream.sent, out)
		stream.sent += n
		stream.data -= int64(n)
		stream.side.held -= int64(n)
		if !all {
			break
		}
		end := frameHeaderBytes + f.length()
		for end < len(f) && (f[end:].kind() != http2.FrameData || f[end:].length() == 0) {
			next := end + frameHeaderBytes + f[end:].length()
			out.add(f[end:next])
			end = next
		}
		stream.frames, stream.sent = f[end:], 0
		c.held.bytes -= end
		c.held.order.MoveToBack(stream.place)
		if len(stream.frames) == 0 {
			c.held.remove(stream.id)
		}
	}
}

// settle is called after the client's flow-control window has changed, or the frames that are held back until that
// window allows them. It adds to out any SETTINGS acknowledgements that the client is owed, and grants grpc-go and
// net/http more window if possible.
func (c *shared) settle(out *buffer) {
	if c.shrunk && !c.held.empty() {
		// The held frames may exceed the client's new, smaller stream window. So they must reach the client before the
		// acknowledgement of that setting.
		return
	}
	for ; c.unacked > max(c.first.owedAcks(), c.second.owedAcks()); c.unacked-- {
		out.addFrame(http2.FrameSettings, http2.FlagSettingsAck, 0, nil)
	}
	c.shrunk = c.shrunk && c.unacked > 0
	c.first.updateWindow()
	c.second.updateWindow()
}

func (s *side) owedAcks() int {
	if !s.open {
		return 0
	}
	return s.unacked
}

// updateWindow sends the server a WINDOW_UPDATE that raises its connection window towards the client's real window. The
// server's window and its held DATA together never grow beyond creditBytes.
func (s *side) updateWindow() {
	has := s.window + s.held
	if more := min(s.shared.window, creditBytes) - has; more > 0 && has < creditBytes/2 && s.open {
		s.window += more
		s.inbox.addNumbers(http2.FrameWindowUpdate, 0, uint32(more))
		s.shared.changed.Broadcast()
	}
}

// awaitSpace blocks while the held frames exceed heldBytesMax.
func (c *shared) awaitSpace() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starved++
	c.changed.Broadcast()
	for c.held.bytes > heldBytesMax && c.err == nil {
		c.changed.Wait()
	}
	c.starved--
	return c.err
}
