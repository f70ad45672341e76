package demux

import (
	"golang.org/x/net/http2"
)

// Write implements net.Conn. It buffers an incomplete frame until the rest is written, so that a frame from the other
// server cannot end up in the middle of it.
func (s *side) Write(p []byte) (int, error) {
	if err := s.partial.consume(p, s.sendAll); err != nil {
		return 0, err
	}
	return len(p), nil
}

// sendAll sends the complete frames in p and returns their length.
func (s *side) sendAll(p []byte) (int, error) {
	for n := 0; ; {
		more, starved, err := s.send(p[n:])
		n += more
		if err != nil || !starved {
			return n, err
		}
		if err := s.shared.awaitSpace(); err != nil {
			return n, err
		}
	}
}

// send sends the frames in p to the client, or holds them back if flow control requires that. It stops at an incomplete
// frame. It also stops, with starved set, once more than heldBytesMax are held. n is the length of the frames that it
// has consumed.
func (s *side) send(p []byte) (n int, starved bool, err error) {
	c := s.shared
	c.writing.Lock()
	defer c.writing.Unlock()
	var translated buffer
	defer func() { translated.drop(len(translated.data)) }()
	c.mu.Lock()
	split, held := c.split, c.held.bytes
	for !starved {
		var f frame
		if f, err = firstFrame(p[n:], false); f == nil {
			break
		}
		if f.kind() == http2.FrameHeaders {
			if err = s.responses.decode(f); err != nil {
				break
			}
		}
		if !split {
			s.follow(f)
		} else {
			s.translate(f, &translated)
			starved = c.held.bytes > heldBytesMax && f.kind() == http2.FrameData
		}
		n += len(f)
		if f.endsStream() || f.kind() == http2.FrameRSTStream {
			delete(c.streams, f.stream())
		}
	}
	if split {
		c.settle(&translated)
	}
	if c.held.bytes < held {
		c.changed.Broadcast()
	}
	c.mu.Unlock()
	out := p[:n]
	if split {
		out = translated.data
	}
	if err == nil {
		err = c.write(out)
	}
	return n, starved, err
}

// write writes to the client. The caller holds the writing lock.
func (c *shared) write(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	_, err := c.client.Write(p)
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.fail(err)
	}
	return err
}

// writeOwn writes the frames that no server's Write call will send: the frames that this package has generated, and
// held frames that now fit into the client's window.
func (c *shared) writeOwn() {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	frames := c.control
	c.control, c.releasing = buffer{}, true
	c.release(&frames)
	c.settle(&frames)
	c.mu.Unlock()
	_ = c.write(frames.data) // on an error, write has already failed the connection
	frames.drop(len(frames.data))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releasing = false
	c.changed.Broadcast()
}

// follow updates the connection's state for a frame that the only server has written, and that passes unchanged.
func (s *side) follow(f frame) {
	switch c := s.shared; {
	case f.kind() == http2.FrameData:
		s.window -= int64(f.length())
		c.window -= int64(f.length())
	case f.kind() == http2.FrameSettings && f.has(http2.FlagSettingsAck):
		s.unacked--
		c.unacked--
	case f.kind() == http2.FrameGoAway:
		c.goneAway, c.goAwayStream = true, uint31(f.payload())
		s.draining = c.goAwayStream < streamIDMax && goAwayCode(f) == http2.ErrCodeNo
	}
}

func goAwayCode(f frame) http2.ErrCode { return http2.ErrCode(uint31(f.payload()[4:])) }

// translate handles a frame that a server has written to a split connection. It adds the frames that the client should
// receive to out, or holds them back.
func (s *side) translate(f frame, out *buffer) {
	switch c, kind := s.shared, f.kind(); {
	case kind == http2.FrameData:
		s.translateData(f, out)
	case kind == http2.FrameHeaders && c.held.byID[f.stream()] != nil:
		var trailers buffer
		trailers.addHeaders(f, s.responses.fields)
		c.held.add(s, trailers.data, 0)
		trailers.drop(len(trailers.data))
	case kind == http2.FrameHeaders:
		out.addHeaders(f, s.responses.fields)
	case kind == http2.FrameRSTStream && c.held.byID[f.stream()] != nil && c.streams[f.stream()] == nil:
		c.held.add(s, f, 0) // the response is complete and must be sent first; the reset only ends the request
	case kind == http2.FrameRSTStream:
		c.held.remove(f.stream())
		out.add(f)
	case kind == http2.FrameGoAway:
		c.goAway(s, uint31(f.payload()), goAwayCode(f), out)
	case kind == http2.FrameSettings && f.has(http2.FlagSettingsAck):
		s.unacked-- // settle sends the acknowledgement once both servers have given theirs
	case kind == http2.FrameSettings && s == c.second:
	case kind == http2.FrameWindowUpdate && f.stream() == 0 && s.withheld > 0:
		credit := uint31(f.payload())
		held := min(credit, s.withheld)
		s.withheld -= held
		if credit > held {
			out.addNumbers(kind, 0, credit-held)
		}
	default:
		out.add(f)
	}
}

// goAway handles a GOAWAY from the server s, which will serve no stream with an ID above last.
func (c *shared) goAway(s *side, last uint32, code http2.ErrCode, out *buffer) {
	if !c.goneAway || code != http2.ErrCodeNo {
		c.goneAway = true
		out.addNumbers(http2.FrameGoAway, 0, c.goAwayStream, uint32(code))
	}
	s.draining = last < streamIDMax && code == http2.ErrCodeNo
	for id, owner := range c.streams {
		if owner == s && id > last {
			delete(c.streams, id)
			out.addNumbers(http2.FrameRSTStream, id, uint32(http2.ErrCodeRefusedStream))
		}
	}
}
