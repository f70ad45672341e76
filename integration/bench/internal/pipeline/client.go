// Package pipeline keeps a server's request pipeline full at little cost, and provides the floor that a server is
// compared with. A grpc-go client costs about as much CPU as the server, and so hides its limits. This one
// writes HTTP/2 frames itself: a Conn for calls in a closed loop, and a Paced for calls on a schedule.
package pipeline

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"golang.org/x/net/http2"
)

// Conn is one connection with its callers. It is not safe for concurrent use.
type Conn struct {
	*wire
	idle     []*caller
	inFlight map[uint32]*caller
}

// Dial connects, with TLS unless secure is nil. Each caller gets a key of its own under the prefix.
func Dial(ctx context.Context, endpoint string, secure *tls.Config, prefix string, callers int) (*Conn, error) {
	w, err := dialWire(ctx, endpoint, secure)
	if err != nil {
		return nil, err
	}
	c := &Conn{wire: w, inFlight: map[uint32]*caller{}}
	for i := range callers {
		c.idle = append(c.idle, newCaller(fmt.Sprintf("%s/%04d", prefix, i)))
	}
	return c, nil
}

// Run makes so many calls, each caller one at a time, and returns their latencies. A wrong response is an error.
func (c *Conn) Run(ctx context.Context, load Load, calls int) ([]time.Duration, error) {
	defer context.AfterFunc(ctx, func() { c.Close() })()
	took := make([]time.Duration, 0, calls)
	for len(took) < calls {
		for len(c.idle) > 0 && len(took)+len(c.inFlight) < calls && c.window >= requestBytesMax {
			if err := c.send(load); err != nil {
				return nil, err
			}
		}
		done, err := c.receive()
		if err != nil {
			return nil, errors.Join(err, ctx.Err())
		}
		if done == nil {
			continue
		}
		if err := done.check(load); err != nil {
			return nil, fmt.Errorf("%s of %s: %w", load, done.put.Key, err)
		}
		took, c.idle = append(took, time.Since(done.sent)), append(c.idle, done)
	}
	return took, nil
}

func (c *Conn) send(load Load) error {
	who := c.idle[0]
	method, request, err := who.begin(load)
	if err != nil {
		return err
	}
	stream, err := c.open(method, [2]string{"client-api-version", "3.7"})
	if err != nil {
		return err
	}
	c.idle = c.idle[1:]
	c.inFlight[stream] = who
	c.window -= len(request)
	return c.frames.WriteData(stream, true, request)
}

// receive handles one frame, and returns the caller whose call it completes, if any.
func (c *Conn) receive() (done *caller, err error) {
	if c.in.Buffered() == 0 {
		if err := c.out.Flush(); err != nil {
			return nil, err
		}
	}
	frame, err := c.frames.ReadFrame()
	if err != nil {
		return nil, err
	}
	who := c.inFlight[frame.Header().StreamID]
	if err := c.handle(frame); err != nil || who == nil {
		return nil, err
	}
	if data, ok := frame.(*http2.DataFrame); ok {
		who.response = append(who.response, data.Data()...)
	}
	if ended, err := c.outcome(frame); !ended || err != nil {
		return nil, err
	}
	delete(c.inFlight, frame.Header().StreamID)
	return who, nil
}
