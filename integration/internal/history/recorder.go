package history

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// recordedMethods are the unary methods that the checker knows. Others pass unrecorded.
var recordedMethods = []string{
	"Range", "Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke", "LeaseTimeToLive",
	"Lock", "Unlock", "Campaign", "Proclaim", "Resign", "Leader",
}

// Recorder collects a history. It is safe for concurrent use.
type Recorder struct {
	began time.Time

	mu      sync.Mutex
	history history
	// revision is the highest that a call has been answered with.
	revision int64
}

// NewRecorder starts an empty history.
func NewRecorder(o Options) *Recorder {
	return &Recorder{began: time.Now(), history: history{Options: o}}
}

// Conn records the calls that a client makes to a member through conn.
func (r *Recorder) Conn(client, member string, conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	return recordedConn{caller{r, client, member}, conn}
}

// DialOptions record the calls of a client that dials by itself, such as clientv3. Each attempt counts as a call.
func (r *Recorder) DialOptions(client string) []grpc.DialOption {
	c := caller{r, client, ""}
	unary := func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn,
		invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		return c.invoke(ctx, method, request.(protobuf.Message), response.(protobuf.Message), func() error {
			return invoke(ctx, method, request, response, conn, options...)
		})
	}
	stream := func(ctx context.Context, description *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		return c.recordStream(open(ctx, description, conn, method, options...))
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// Assume notes that a condition holds for a member, from now until end is first called.
func (r *Recorder) Assume(condition Condition, member string) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := &period{condition: condition, member: member, begin: r.Elapsed(), end: never}
	r.history.periods = append(r.history.periods, p)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		p.end = min(p.end, r.Elapsed())
	}
}

// Revision returns the highest revision that a call has been answered with.
func (r *Recorder) Revision() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.revision
}

// Check judges everything that has been recorded so far. Calls may go on meanwhile.
func (r *Recorder) Check() Result { return check(r.snapshot()) }

func (r *Recorder) snapshot() *history {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := &r.history
	return &history{
		Options: h.Options, calls: copies(h.calls), watches: copies(h.watches), periods: copies(h.periods),
		allowances: copies(h.allowances),
	}
}

func copies[T call | watch | period | allowance](originals []*T) []*T {
	out := make([]*T, len(originals))
	for i, original := range originals {
		out[i] = new(*original)
	}
	return out
}

// Elapsed returns the time since the start of the history, as violations print it.
func (r *Recorder) Elapsed() time.Duration { return time.Since(r.began) }

// caller records for one client at one member.
type caller struct {
	*Recorder
	client, member string
}

func (c caller) invoke(ctx context.Context, method string, request, response protobuf.Message,
	send func() error) error {
	method = path.Base(method)
	if !slices.Contains(recordedMethods, method) {
		return send()
	}
	started := c.start(method, keep(request), c.Elapsed())
	err := send()
	if err != nil {
		c.fail(ctx, started, err)
		return err
	}
	c.succeed(started, keep(response))
	return nil
}

func (c caller) start(method string, request protobuf.Message, begin time.Duration) *call {
	started := &call{client: c.client, member: c.member, method: method, request: request, begin: begin, end: never}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history.calls = append(c.history.calls, started)
	return started
}

func (c caller) succeed(started *call, response protobuf.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	started.response = response
	started.end = c.Elapsed()
	c.revision = max(c.revision, started.revision())
}

func (c caller) fail(ctx context.Context, started *call, err error) {
	// The member may notice the deadline before the context's timer has fired.
	deadline, limited := ctx.Deadline()
	c.mu.Lock()
	defer c.mu.Unlock()
	started.err = err
	started.left = ctx.Err() != nil || limited && time.Now().After(deadline)
	started.end = c.Elapsed()
}

type recordedConn struct {
	caller
	conn grpc.ClientConnInterface
}

func (c recordedConn) Invoke(ctx context.Context, method string, request, response any, o ...grpc.CallOption) error {
	return c.invoke(ctx, method, request.(protobuf.Message), response.(protobuf.Message), func() error {
		return c.conn.Invoke(ctx, method, request, response, o...)
	})
}

func (c recordedConn) NewStream(ctx context.Context, description *grpc.StreamDesc, method string,
	o ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.recordStream(c.conn.NewStream(ctx, description, method, o...))
}

// valueBytesMax is the longest value that a history holds in full. Of a longer one it keeps the beginning and a hash.
const valueBytesMax = 64

// keep returns a copy of a message that its owner cannot change, with long values shortened.
func keep[M protobuf.Message](m M) M {
	kept := protobuf.CloneOf(m)
	shortenValues(kept.ProtoReflect())
	return kept
}

func shortenValues(m protoreflect.Message) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() != nil && field.IsList():
			for i := range v.List().Len() {
				shortenValues(v.List().Get(i).Message())
			}
		case field.Message() != nil:
			shortenValues(v.Message())
		case field.Name() == "value" && len(v.Bytes()) > valueBytesMax:
			hash := sha256.Sum256(v.Bytes())
			m.Set(field, protoreflect.ValueOfBytes(fmt.Appendf(nil, "%s...%x", v.Bytes()[:16], hash[:8])))
		}
		return true
	})
}
