package jsonapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
)

var errStalled = status.Error(codes.DeadlineExceeded, "etcdserver: the request stalled while memory was short")

// body reads the JSON messages of an HTTP request or a websocket. It limits the size of each message and reserves
// memory for it. Only one goroutine may read from a body.
type body struct {
	call    *call
	from    io.Reader
	decoder *json.Decoder
	// These are offsets in the body. read is the number of bytes read so far, decoded is the end of the last complete
	// message, and start is where the current decoder began to read.
	read, decoded, start int64
	text                 int64  // the offset after the last byte that is not white space
	extended             int64  // the offset at which the timeout was last restarted
	unread               []byte // bytes that an earlier decoder had buffered but not decoded
	memory               admission.Reservation
	// untimed is set while no read timeout applies. That is the case for a stream of requests, except in the middle of a
	// large message.
	untimed bool
	// guardErr is the mistake that decode found in the comparisons of the last message, or nil.
	guardErr error

	reading  sync.Mutex  // held during Read
	complete atomic.Bool // the client has sent everything
	failed   atomic.Pointer[error]
}

// fail records what is wrong with the body, and returns the first such error.
func (b *body) fail(err error) error {
	b.failed.CompareAndSwap(nil, &err)
	return b.failure()
}

func (b *body) failure() error {
	if err := b.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Read implements io.Reader. An error of the connection ends the call.
func (b *body) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	c, h := b.call, b.call.handler
	limit := int64(BodyFactor * h.MessageBytesMax)
	left := b.decoded + limit - b.read
	switch {
	case len(b.unread) > 0:
		n := copy(p, b.unread)
		b.unread = b.unread[n:]
		return n, nil
	case b.complete.Load():
		return 0, io.EOF
	case c.ctx.Err() != nil:
		return 0, b.fail(statusOf(c.ctx))
	case left <= 0:
		return 0, b.fail(status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (more than %d bytes of JSON vs. %d)", limit, h.MessageBytesMax))
	}
	n, err := b.receive(p[:min(int64(len(p)), left, readBytes)])
	switch {
	case errors.Is(err, io.EOF):
		b.complete.Store(true)
	case errors.Is(err, os.ErrDeadlineExceeded):
		awaited := "body"
		if c.route.ClientStreams {
			awaited = b.awaited()
		}
		c.end(b.fail(status.Errorf(codes.DeadlineExceeded, "etcdserver: the %s of the request took longer than %v",
			awaited, h.BodyTimeout)))
	case err != nil:
		c.end(errClientGone)
	}
	if text := len(bytes.TrimRight(p[:n], " \t\r\n")); text > 0 {
		b.text = b.read + int64(text)
	} else if b.untimed && b.text <= b.decoded {
		return 0, err // white space between messages is a heartbeat, and counts toward no limit
	}
	b.read += int64(n)
	if b.untimed && b.read-b.decoded > bodyBytesFree {
		b.untimed = false
		b.extendTimeout()
	} else if b.read-b.extended >= bodyStepBytes {
		b.extendTimeout()
	}
	if refused := b.buffer(b.read - b.decoded); refused != nil {
		return 0, refused
	}
	return n, err
}

// receive waits for more input. In the middle of a large message, it registers the wait as an admission.Upload, so that
// the gateway can abort a stalled request when memory is short.
func (b *body) receive(p []byte) (int, error) {
	if b.read-b.decoded > bodyBytesFree {
		upload := b.memory.Track(func() {
			_ = b.fail(errStalled) // Read will return this error
			b.call.interrupt()
		})
		defer upload.End()
	}
	return b.from.Read(p)
}

// awaited describes the message of a stream that is being read, for the text of a timeout error.
func (b *body) awaited() string {
	if b.decoded == 0 {
		return "first message"
	}
	return "next message"
}

// discard reads and drops the rest of a malformed body. The call goes on, and only a pending read notices when the
// client disconnects.
func (b *body) discard() {
	if b.complete.Load() {
		return
	}
	b.decoder, b.unread = nil, nil
	b.call.onMessage() // lifts the deadline of a large message
	if _, err := io.Copy(io.Discard, b.from); err != nil {
		b.call.end(errClientGone)
		return
	}
	b.complete.Store(true)
}

// extendTimeout restarts the read timeout of the current message, if a timeout applies.
func (b *body) extendTimeout() {
	b.extended = b.read
	if !b.untimed && !b.complete.Load() {
		b.call.onLargeMessage()
	}
}

// buffer reserves the memory that the decoder needs to buffer size bytes of JSON.
func (b *body) buffer(size int64) error {
	if size <= bodyBytesFree {
		return nil
	}
	return b.reserve(bufferCopies*size, size)
}

// reserve grows the body's memory reservation to bytes. allocated is the part of those bytes that is already in use.
func (b *body) reserve(bytes, allocated int64) error {
	err := b.memory.Admit(bytes, allocated)
	if errors.Is(err, admission.ErrExceedsMemory) {
		return b.fail(rpcerr.Status(err))
	}
	if err != nil {
		return b.fail(rpctypes.ErrGRPCRequestTooManyRequests)
	}
	return nil
}

// next decodes the next JSON message into m and returns its protobuf encoding. It returns io.EOF at the end of the
// body. The handler decodes that encoding again, so that protobuf's Unmarshal decides what may enter the raft log, as
// it does for a gRPC call.
func (b *body) next(m protobuf.Message) ([]byte, error) {
	if b.decoder == nil {
		b.decoder = json.NewDecoder(b)
	}
	var refused error
	err := b.decoder.Decode(new(inPlace(func(text []byte) { refused = b.decodeText(text, m) })))
	switch {
	case errors.Is(err, io.EOF):
		return nil, err
	case err != nil:
		return nil, b.fail(status.Error(codes.InvalidArgument, err.Error()))
	case refused != nil:
		return nil, refused
	}
	b.advance()
	encoded, err := protobuf.Marshal(m)
	if err != nil {
		return nil, b.fail(status.Error(codes.Internal, err.Error()))
	}
	if limit := b.call.handler.MessageBytesMax; len(encoded) > limit {
		return nil, b.fail(status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)",
			len(encoded), limit))
	}
	b.memory.Keep(int64(len(encoded))) // the handler reserves its own memory for the decoded message
	return encoded, nil
}

// inPlace is a function that gets a message's JSON text directly from the decoder's buffer. A json.RawMessage would
// copy the text.
type inPlace func(text []byte)

// UnmarshalJSON implements json.Unmarshaler.
func (f *inPlace) UnmarshalJSON(text []byte) error {
	(*f)(text)
	return nil
}

// decodeText reserves the memory of a message, and decodes it.
func (b *body) decodeText(text []byte, m protobuf.Message) (err error) {
	// An empty object is two bytes of text, but a whole message in memory.
	size := int64(len(text) + ObjectBytes*bytes.Count(text, []byte{'{'}))
	if size > b.call.handler.BodyBytesMax {
		return b.fail(rpctypes.ErrGRPCRequestTooLarge)
	}
	if size > bodyBytesFree {
		arrived := int64(len(text))
		if err := b.reserve(size+(decodeCopies-1)*arrived, arrived); err != nil {
			return err
		}
		b.call.handler.Admission.AwaitCollection()
	}
	if b.guardErr, err = decode(text, m); err != nil {
		return b.fail(status.Error(codes.InvalidArgument, err.Error()))
	}
	return nil
}

// advance updates the offsets and the timeout after a message has been decoded. After a large message it drops the
// decoder, because a json.Decoder never shrinks its buffer.
func (b *body) advance() {
	if !b.untimed {
		b.untimed = b.call.route.ClientStreams
		b.call.onMessage()
	}
	previous := b.decoded
	b.decoded = b.start + b.decoder.InputOffset()
	if b.decoded-previous > bodyBytesFree {
		ahead, _ := io.ReadAll(b.decoder.Buffered()) // reads from memory
		b.decoder, b.start, b.unread = nil, b.decoded, append(ahead, b.unread...)
	}
}
