//go:build slow

package packing

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
)

const (
	streamID = 1
	// prefixBytes is what gRPC puts before a message: a flag for compression, and the length.
	prefixBytes = 5
)

// bareCall is a gRPC call on a connection of its own, without a gRPC library.
type bareCall struct {
	t      *testing.T
	framer *http2.Framer
}

func beginCall(t *testing.T, s *harness.Server, m method) bareCall {
	const window = 1 << 30
	conn := connect(t, s, "h2")
	_, err := io.WriteString(conn, http2.ClientPreface)
	must(t, err)
	framer := http2.NewFramer(conn, conn)
	must(t, framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}))
	must(t, framer.WriteWindowUpdate(0, window))
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":authority", "localhost"}, {":path", m.grpc},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		must(t, encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}))
	}
	headers := http2.HeadersFrameParam{StreamID: streamID, BlockFragment: block.Bytes(), EndHeaders: true}
	must(t, framer.WriteHeaders(headers))
	return bareCall{t, framer}
}

// data returns the payload of the next DATA frame.
func (c bareCall) data() []byte {
	for {
		frame, err := c.framer.ReadFrame()
		must(c.t, err)
		switch f := frame.(type) {
		case *http2.DataFrame:
			return f.Data()
		case *http2.SettingsFrame:
			if !f.IsAck() {
				must(c.t, c.framer.WriteSettingsAck())
			}
		case *http2.PingFrame:
			must(c.t, c.framer.WritePing(true, f.Data))
		}
	}
}

// receive allows a message to span frames, but no frame to go on after its end. eetcd would leave that rest unread.
func (c bareCall) receive(into proto.Message) {
	var got []byte
	length := prefixBytes
	for len(got) < length {
		got = append(got, c.data()...)
		if len(got) >= prefixBytes {
			length = prefixBytes + int(binary.BigEndian.Uint32(got[1:]))
		}
	}
	if len(got) > length {
		c.t.Fatalf("a DATA frame goes on for %d bytes after a message", len(got)-length)
	}
	must(c.t, proto.Unmarshal(got[prefixBytes:], into))
}

func openDataFrames(t *testing.T, s *harness.Server, m method, request proto.Message) receiver {
	c := beginCall(t, s, m)
	body, err := proto.Marshal(request)
	must(t, err)
	prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body)))
	must(t, c.framer.WriteData(streamID, true, append(prefix, body...)))
	return c.receive
}
