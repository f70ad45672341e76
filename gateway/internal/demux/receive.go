package demux

import (
	"encoding/binary"
	"errors"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/mem"
)

var errBacklog = errors.New("demux: the client sends requests but accepts no responses")

// receive reads from the client once, and passes the frames to the input queues (side.inbox) of grpc-go and net/http.
// It returns the buffer that it has read into, or the error of the read. Invalid input is not returned as an error, but
// fails the connection. The caller holds mu, which receive unlocks during the read.
func (c *shared) receive(size int, pool mem.BufferPool) (*[]byte, error) {
	c.mu.Unlock()
	b, n, err := c.client.ReadOnReady(size, pool)
	c.mu.Lock()
	if err != nil {
		return nil, err
	}
	if err := c.partial.consume((*b)[:n], c.routeAll); err != nil {
		c.fail(err)
	}
	c.changed.Broadcast()
	return b, nil
}

// distribute starts the second server, and then reads from the client on behalf of both servers until the connection
// ends.
func (c *shared) distribute() {
	served := c.cfg.ServeSecond(c.second)
	c.mu.Lock()
	if !served {
		c.goAway(c.second, 0, http2.ErrCodeNo, &c.control)
		c.mu.Unlock()
		_ = c.second.Close()
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	for c.err == nil {
		switch backlog := max(len(c.first.inbox.data), len(c.second.inbox.data)); {
		case len(c.control.data) > 0 || c.mayRelease():
			c.mu.Unlock()
			c.writeOwn()
			c.mu.Lock()
		case backlog > inboxBytesMax:
			c.fail(errBacklog)
			c.mu.Unlock()
			_ = c.client.Close()
			c.mu.Lock()
		case backlog > inboxBytes && c.starved == 0:
			c.changed.Wait()
		default:
			if b, err := c.receive(readBytes, spare); err != nil {
				c.fail(err)
			} else {
				spare.Put(b)
			}
		}
	}
}

// routeAll handles the complete frames in p and returns their length.
func (c *shared) routeAll(p []byte) (int, error) {
	for n := 0; ; {
		f, err := firstFrame(p[n:], true)
		if f == nil {
			return n, err
		}
		if err := c.follow(f); err != nil {
			return n, err
		}
		if c.split {
			c.route(f)
		} else {
			c.first.deliver(f)
		}
		n += len(f)
		if f.kind() == http2.FrameRSTStream {
			delete(c.streams, f.stream())
		}
	}
}

// follow updates the connection's state for a frame that the client has sent.
func (c *shared) follow(f frame) error {
	switch p := f.payload(); {
	case f.kind() == http2.FrameHeaders:
		if err := c.requests.decode(f); err != nil {
			return err
		}
		if f.stream() > c.lastStream {
			c.openStream(f.stream())
		}
	case f.kind() == http2.FrameWindowUpdate && f.stream() == 0:
		if len(p) != 4 || c.window+int64(uint31(p)) > windowMax {
			return errMalformed
		}
		c.window += int64(uint31(p))
		if !c.split {
			c.first.window = c.window
		}
	case f.kind() == http2.FrameSettings && !f.has(http2.FlagSettingsAck):
		c.unacked++
		c.first.unacked++
		c.second.unacked++
		for ; len(p) >= settingBytes; p = p[settingBytes:] {
			if http2.SettingID(binary.BigEndian.Uint16(p)) == http2.SettingInitialWindowSize {
				window := binary.BigEndian.Uint32(p[2:])
				c.streamWindow, c.shrunk = window, c.shrunk || c.split && window < c.streamWindow
			}
		}
	}
	return nil
}

// openStream chooses the server for the request that has just been decoded.
func (c *shared) openStream(id uint32) {
	to := c.http
	if c.cfg.IsGRPC(c.requests.fields) {
		to = c.grpc
	}
	c.lastStream = id
	if id > c.goAwayStream {
		return // an earlier GOAWAY has told the client that this stream will not be served
	}
	if to == c.second && !c.split {
		c.startSplit()
	}
	if to.draining {
		c.control.addNumbers(http2.FrameRSTStream, id, uint32(http2.ErrCodeRefusedStream))
	} else {
		c.streams[id] = to
	}
}

// startSplit prepares the second server's side of the connection. It queues the HTTP/2 preface, and the window sizes
// that the client has so far announced to the first server.
func (c *shared) startSplit() {
	c.split = true
	_ = c.client.SetDeadline(time.Time{}) // if this fails, the next read fails too
	s := c.second
	s.open, s.unacked = true, 1
	s.deliver([]byte(http2.ClientPreface))
	setting := binary.BigEndian.AppendUint16(nil, uint16(http2.SettingInitialWindowSize))
	s.inbox.addFrame(http2.FrameSettings, 0, 0, binary.BigEndian.AppendUint32(setting, c.streamWindow))
	s.updateWindow()
}

// route passes a frame of a split connection to the servers that it concerns.
func (c *shared) route(f frame) {
	switch kind := f.kind(); {
	case kind == http2.FrameRSTStream && c.held.byID[f.stream()] != nil:
		c.routeToStream(f)
		c.held.remove(f.stream())
		c.settle(&c.control)
	case f.stream() != 0:
		c.routeToStream(f)
	case kind == http2.FrameWindowUpdate:
		c.settle(&c.control)
	case kind == http2.FramePing && c.grpc.open: // only grpc-go sends pings of its own
		c.grpc.deliver(f)
	case kind == http2.FramePing:
		c.http.deliver(f)
	case kind == http2.FrameSettings && f.has(http2.FlagSettingsAck):
		c.first.deliver(f)
	default:
		c.first.deliver(f)
		c.second.deliver(f)
	}
}

func (c *shared) routeToStream(f frame) {
	switch to := c.streams[f.stream()]; {
	case to == nil || !to.open:
		if f.kind() == http2.FrameData && f.length() > 0 {
			c.control.addNumbers(http2.FrameWindowUpdate, 0, uint32(f.length()))
		}
	case f.kind() != http2.FrameHeaders:
		to.deliver(f)
	default:
		to.inbox.addHeaders(f, c.requests.fields)
	}
}

func (s *side) deliver(frames []byte) {
	if s.open {
		s.inbox.add(frames)
	}
}
