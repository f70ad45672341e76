package callers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"
)

const (
	// A short deadline passes within a failover, and a long one outlasts the members' request timeout.
	shortDeadline = 500 * time.Millisecond
	longDeadline  = 10 * time.Second
	// A cancellation comes within cancelAfter, which is about as long as a call takes without a fault.
	cancelAfter = 10 * time.Millisecond
	// attemptsMax bounds how often a caller repeats one call.
	attemptsMax = 200
)

// caller is one client. It makes one call at a time.
type caller struct {
	*Crowd
	name   string
	json   bool
	random *rand.Rand
	// member selects the endpoint, modulo their number.
	member int
	// values counts the values that it has made.
	values int
}

// fork returns a caller for another goroutine of the same client.
func (c *caller) fork() *caller {
	fork := *c
	fork.random = rand.New(rand.NewPCG(c.random.Uint64(), 0))
	return &fork
}

func (c *caller) key(name string) []byte { return []byte(c.prefix + name) }

// newValue returns a value that no other call has.
func (c *caller) newValue() []byte {
	c.values++
	return fmt.Append(nil, c.name, "/", c.values)
}

func (c *caller) oneIn(n int) bool { return c.random.IntN(n) == 0 }

func (c *caller) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(limit)))
}

// pause waits for a random time below a limit, and reports whether the caller should go on.
func (c *caller) pause(ctx context.Context, limit time.Duration) bool {
	select {
	case <-time.After(c.upTo(limit)):
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *caller) move() { c.member = c.random.Int() }

// conn returns a recorded connection to the caller's current member.
func (c *caller) conn() grpc.ClientConnInterface {
	endpoints := *c.endpoints.Load()
	endpoint := endpoints[c.member%len(endpoints)]
	if c.json {
		return c.calls.Conn(c.name+" (JSON)", endpoint.Name, jsonConn{c.transport, endpoint.URL})
	}
	return c.calls.Conn(c.name, endpoint.Name, endpoint.Conn)
}

// limit draws how long the caller waits for one answer.
func (c *caller) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	switch n := c.random.IntN(16); {
	case n == 0:
		return context.WithTimeout(ctx, longDeadline)
	case n <= 2:
		ctx, cancel := context.WithCancel(ctx)
		time.AfterFunc(c.upTo(cancelAfter), cancel)
		return ctx, cancel
	}
	return context.WithTimeout(ctx, c.upTo(shortDeadline))
}

// attempt makes a call once. After a failure the caller may move to another member, and now and then it does anyway.
func (c *caller) attempt(ctx context.Context, method string, request, response protobuf.Message) error {
	ctx, cancel := c.limit(ctx)
	defer cancel()
	err := c.conn().Invoke(ctx, method, request, response)
	if err != nil && c.oneIn(2) || c.oneIn(8) {
		c.move()
	}
	return err
}

// insist repeats a call until a member answers it, and reports whether it succeeded.
func (c *caller) insist(ctx context.Context, method string, request, response protobuf.Message) bool {
	for range attemptsMax {
		began := time.Now()
		err := c.attempt(ctx, method, request, response)
		if err == nil || isFinal(err) || ctx.Err() != nil {
			return err == nil
		}
		// After a timeout it asks again at once, while the member still deals with the earlier call.
		if time.Since(began) < cancelAfter {
			c.pause(ctx, 50*time.Millisecond)
		}
	}
	return false
}
