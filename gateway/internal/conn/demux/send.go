package demux

import (
	"golang.org/x/net/http2"
)

// Write implements net.Conn. It keeps an incomplete frame back, so that the other server's cannot get inside it.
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
		if n += more; err != nil || !starved {
			return n, err
		}
		if err := s.shared.awaitWindow(); err != nil {
			return n, err
		}
	}
}

// send sends frames until one is incomplete, or starved of window. It returns the length of those that it has finished.
func (s *side) send(p []byte) (n int, starved bool, err error) {
	c := s.shared
	c.writing.Lock()
	defer c.writing.Unlock()
	var translated buffer
	defer func() { translated.drop(len(translated.data)) }()
	c.mu.Lock()
	split := c.split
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
		} else if starved = !s.translate(f, &translated); starved {
			break
		}
		if n += len(f); f.endsStream() || f.kind() == http2.FrameRSTStream {
			delete(c.streams, f.stream())
		}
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

func (c *shared) writeControl() {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	frames := c.control
	c.control = buffer{}
	c.mu.Unlock()
	_ = c.write(frames.data) // it fails the connection
	frames.drop(len(frames.data))
}

func (c *shared) awaitWindow() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starved++
	c.changed.Broadcast()
	for c.window <= 0 && c.err == nil {
		c.changed.Wait()
	}
	c.starved--
	return c.err
}

// follow updates the connection's state for a frame that passes unchanged.
func (s *side) follow(f frame) {
	switch c := s.shared; {
	case f.kind() == http2.FrameData:
		s.spend(f.length())
	case f.kind() == http2.FrameSettings && f.has(http2.FlagSettingsAck):
		s.unacked--
		c.unacked--
	case f.kind() == http2.FrameGoAway:
		c.goneAway, c.goAwayStream = true, uint31(f.payload())
		s.draining = c.goAwayStream < streamIDMax && goAwayCode(f) == http2.ErrCodeNo
	}
}

func goAwayCode(f frame) http2.ErrCode { return http2.ErrCode(uint31(f.payload()[4:])) }

func (s *side) spend(bytes int) {
	s.window -= int64(bytes)
	s.shared.window -= int64(bytes)
}

// translate adds to out what the client of a split connection gets for a frame. It returns false if it needs window.
func (s *side) translate(f frame, out *buffer) bool {
	switch c, kind := s.shared, f.kind(); {
	case kind == http2.FrameData:
		return s.translateData(f, out)
	case kind == http2.FrameHeaders:
		out.addHeaders(f, s.responses.fields)
	case kind == http2.FrameGoAway:
		c.goAway(s, uint31(f.payload()), goAwayCode(f), out)
	case kind == http2.FrameSettings && f.has(http2.FlagSettingsAck):
		s.unacked--
		for ; c.unacked > max(c.first.owedAcks(), c.second.owedAcks()); c.unacked-- {
			out.add(f)
		}
	case kind == http2.FrameSettings && s == c.second:
	case kind == http2.FrameWindowUpdate && f.stream() == 0 && s.withheld > 0:
		credit := uint31(f.payload())
		held := min(credit, s.withheld)
		if s.withheld -= held; credit > held {
			out.addNumbers(kind, 0, credit-held)
		}
	default:
		out.add(f)
	}
	return true
}

func (s *side) owedAcks() int {
	if !s.open {
		return 0
	}
	return s.unacked
}

// translateData adds as much of a DATA frame as the window allows. Neither server pads its frames.
func (s *side) translateData(f frame, out *buffer) bool {
	rest := f.payload()[s.sent:]
	n := int(min(int64(len(rest)), s.shared.window))
	s.spend(n)
	if n < len(rest) {
		if s.sent += n; n > 0 {
			out.addFrame(http2.FrameData, 0, f.stream(), rest[:n])
		}
		return false
	}
	s.sent = 0
	out.addFrame(http2.FrameData, http2.Flags(f[4]), f.stream(), rest)
	return true
}

// goAway handles a server's announcement that it serves no stream after last.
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
