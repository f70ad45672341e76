package wire

import (
	"encoding/binary"
	"iter"

	"google.golang.org/grpc"

	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

// messageHeaderBytes is the size of what gRPC puts before a message: a flag for compression, and the length.
const messageHeaderBytes = 5

// Responses lists the revision and the events of each response in a frame that has boundaries. The list of pieces is
// valid until the next response.
func Responses(f *upstream.WatchFrame) iter.Seq2[proto.Revision, [][]byte] {
	return func(yield func(proto.Revision, [][]byte) bool) {
		var events [][]byte
		var piece []byte
		rest := f.Events
		at := 0
		for _, boundary := range f.Boundaries {
			events = events[:0]
			for at < boundary.End {
				if len(piece) == 0 {
					piece, rest = rest[0], rest[1:]
				}
				n := min(len(piece), boundary.End-at)
				events = append(events, piece[:n:n])
				piece = piece[n:]
				at += n
			}
			if !yield(boundary.Revision, events) {
				return
			}
		}
	}
}

// Series sends the responses of a watch frame to gRPC in one write. With a SendMsg for each, they would cost several
// allocations, an HTTP/2 frame and often a wake-up of the connection's writer.
type Series struct {
	codec  *Codec
	stream grpc.ServerStream
	write  transportWrite
}

// Series returns nil if the call needs each message by itself, to compress it or to turn it into JSON.
func (c *Codec) Series(stream grpc.ServerStream) *Series {
	transport, compression := transportOf(stream)
	if transport == nil || compression != "" {
		return nil
	}
	return &Series{codec: c, stream: stream, write: writeOf(transport)}
}

// Encode turns a response whose frame has boundaries into a series of gRPC messages. The events are not copied.
func (s *Series) Encode(a *Response) {
	var space [prefixBytesOnStack]byte
	count := len(a.Frame.Boundaries)
	longest := messageHeaderBytes + len(a.prefix(space[:0])) // the frame's header has its highest revision
	prefixes := make([]byte, 0, count*longest)
	pieces := make([][]byte, 0, 2*count+len(a.Frame.Events))
	for revision, events := range Responses(a.Frame) {
		start := len(prefixes)
		a.Header.Revision = revision
		prefixes = a.prefix(prefixes[:start+messageHeaderBytes])
		prefix := prefixes[start:len(prefixes):len(prefixes)]
		body := proto.Body{Pieces: events}
		binary.BigEndian.PutUint32(prefix[1:], uint32(len(prefix)-messageHeaderBytes+body.Len()))
		pieces = append(pieces, prefix)
		pieces = append(pieces, events...)
	}
	a.Prefix = []byte{}
	a.Body.Pieces = pieces
}

// Send is the function Send for what Encode has made.
func (s *Series) Send(a *Response) error {
	s.codec.Sent.Add(float64(a.Len() - messageHeaderBytes*len(a.Frame.Boundaries)))
	err := s.write.call(nil, a.splice())
	a.releaseIfEnded(s.stream, err)
	return err
}
