package pipeline

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// frameBytesMax is the frame size that every HTTP/2 server accepts. A request must fit into one such frame.
const frameBytesMax = 16 << 10

var userAgent = [2]string{"user-agent", "grpc-go/" + grpc.Version}

// Receiver gets the responses of one call. Its methods run one at a time, and must neither block nor use the Paced.
type Receiver interface {
	// Message gets an encoded response, which is valid until it returns. An error cancels the call.
	Message(data []byte) error
	// End is called once, with nil if the call has succeeded.
	End(err error)
}

// Paced is a connection on which calls start without waiting for earlier ones. One goroutine reads all responses, and
// no call has a goroutine, timer or context. It does not reconnect: once the connection is lost, every call fails.
type Paced struct {
	limit   time.Duration
	timeout [2]string
	reader  sync.WaitGroup

	// mu guards all below, except for the reading of frames.
	mu    sync.Mutex
	wire  *wire
	calls map[uint32]*call
	// unsent holds the streams whose requests wait for Flush or for the connection's window, the oldest first.
	unsent []uint32
	// oldest is the lowest stream that can still time out.
	oldest uint32
	// spare holds ended calls, for their buffers.
	spare   []*call
	failure error
}

type call struct {
	receiver Receiver
	// deadline is zero for a stream.
	deadline time.Time
	// partial is the start of a response that continues in the next frame.
	request, partial []byte
	// sent counts the bytes of the request, and received those of the responses since the last window update.
	sent, received int
}

// DialPaced connects without TLS. Each unary call gets limit, which must be under 100 s, as its timeout.
func DialPaced(ctx context.Context, endpoint string, limit time.Duration) (*Paced, error) {
	return DialPacedTLS(ctx, endpoint, nil, limit)
}

// DialPacedTLS is DialPaced with TLS, unless secure is nil.
func DialPacedTLS(ctx context.Context, endpoint string, secure *tls.Config, limit time.Duration) (*Paced, error) {
	w, err := dialWire(ctx, endpoint, secure)
	if err != nil {
		return nil, err
	}
	p := &Paced{
		limit: limit, timeout: [2]string{"grpc-timeout", fmt.Sprintf("%du", limit.Microseconds())},
		wire: w, calls: map[uint32]*call{}, oldest: w.nextStream,
	}
	p.Flush()
	p.reader.Go(p.read)
	return p, nil
}

// Close fails the running calls. No Receiver is called after it returns.
func (p *Paced) Close() {
	p.wire.Close()
	p.reader.Wait()
}

// Call encodes a unary call for the next Flush.
func (p *Paced) Call(method string, request proto.Message, r Receiver) {
	p.start(method, request, r, time.Now().Add(p.limit), userAgent, p.timeout)
}

// Stream is like Call, but the stream stays open and has no timeout.
func (p *Paced) Stream(method string, request proto.Message, r Receiver) {
	p.start(method, request, r, time.Time{}, userAgent)
}

func (p *Paced) start(method string, request proto.Message, r Receiver, deadline time.Time, metadata ...[2]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.newCall()
	c.receiver = r
	c.deadline = deadline
	if err := cmp.Or(p.failure, c.encode(request)); err != nil {
		r.End(err)
		return
	}
	stream, err := p.wire.open(method, metadata...)
	p.calls[stream] = c
	p.unsent = append(p.unsent, stream)
	p.check(err)
}

func (p *Paced) newCall() *call {
	last := len(p.spare) - 1
	if last < 0 {
		return &call{request: make([]byte, prefixBytes)}
	}
	c := p.spare[last]
	p.spare = p.spare[:last]
	*c = call{request: c.request[:prefixBytes], partial: c.partial[:0]}
	return c
}

// Flush sends the started calls, and ends those that have timed out. Call it regularly while calls run.
func (p *Paced) Flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.check(p.wire.SetWriteDeadline(now.Add(p.limit)))
	for ; p.oldest < p.wire.nextStream; p.oldest += 2 {
		c := p.calls[p.oldest]
		if c == nil || c.deadline.IsZero() {
			continue
		}
		if now.Before(c.deadline) {
			break
		}
		p.cancel(p.oldest, context.DeadlineExceeded)
	}
	p.send()
}

// send writes as much of the requests as the connection's window allows.
func (p *Paced) send() {
	for len(p.unsent) > 0 && p.wire.window > 0 {
		stream := p.unsent[0]
		c := p.calls[stream]
		if c == nil || c.sent == len(c.request) {
			p.unsent = p.unsent[1:]
			continue
		}
		data := c.request[c.sent:min(len(c.request), c.sent+p.wire.window)]
		c.sent += len(data)
		p.wire.window -= len(data)
		last := c.sent == len(c.request) && !c.deadline.IsZero()
		p.check(p.wire.frames.WriteData(stream, last, data))
	}
	p.check(p.wire.out.Flush())
}

func (p *Paced) read() {
	for alive := true; alive; {
		frame, err := p.wire.frames.ReadFrame()
		p.mu.Lock()
		if err == nil {
			err = p.handle(frame)
		}
		p.check(err)
		alive = p.failure == nil
		p.mu.Unlock()
	}
}

func (p *Paced) handle(frame http2.Frame) (err error) {
	if err := p.wire.handle(frame); err != nil {
		return err
	}
	stream := frame.Header().StreamID
	if stream == 0 { // the window has grown, or the server waits for an acknowledgement
		p.send()
	}
	c := p.calls[stream]
	if c == nil {
		return nil
	}
	if data, ok := frame.(*http2.DataFrame); ok {
		c.received, err = p.wire.refill(stream, c.received+int(data.Length))
		if refusal := c.take(data.Data()); refusal != nil {
			p.cancel(stream, refusal)
		}
	}
	if ended, failure := p.wire.outcome(frame); ended {
		p.end(stream, failure)
	}
	return err
}

func (p *Paced) cancel(stream uint32, err error) {
	p.end(stream, err)
	p.check(p.wire.frames.WriteRSTStream(stream, http2.ErrCodeCancel))
}

func (p *Paced) end(stream uint32, err error) {
	c := p.calls[stream]
	delete(p.calls, stream)
	p.spare = append(p.spare, c)
	c.receiver.End(err)
}

// check closes the connection and fails all calls at the first error.
func (p *Paced) check(err error) {
	if err == nil || p.failure != nil {
		return
	}
	p.failure = fmt.Errorf("connection lost: %w", err)
	p.wire.Close()
	for stream := range p.calls {
		p.end(stream, p.failure)
	}
}

func (c *call) encode(request proto.Message) (err error) {
	c.request, err = proto.MarshalOptions{}.MarshalAppend(c.request, request)
	if err != nil {
		return err
	}
	if len(c.request) > frameBytesMax {
		return fmt.Errorf("a request of %d bytes exceeds %d", len(c.request), frameBytesMax)
	}
	binary.BigEndian.PutUint32(c.request[1:], uint32(len(c.request)-prefixBytes))
	return nil
}

// take passes on each response that data completes.
func (c *call) take(data []byte) error {
	c.partial = append(c.partial, data...)
	rest := c.partial
	for len(rest) >= prefixBytes {
		end := prefixBytes + int(binary.BigEndian.Uint32(rest[1:]))
		if len(rest) < end {
			break
		}
		if err := c.receiver.Message(rest[prefixBytes:end]); err != nil {
			return err
		}
		rest = rest[end:]
	}
	if len(rest) < len(c.partial) {
		c.partial = append(c.partial[:0], rest...)
	}
	return nil
}
