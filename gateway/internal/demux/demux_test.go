package demux

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/mem"
)

// trickle returns its input a few bytes at a time.
type trickle struct{ net.Conn }

func (c trickle) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	b := pool.Get(size)
	n, err := c.Read((*b)[:min(size, 7)])
	return b, n, err
}

// peer is the client or a server, played by the test.
type peer struct {
	*http2.Framer
	conn    net.Conn
	block   bytes.Buffer
	encoder *hpack.Encoder
	got     chan string
}

func newPeer(conn net.Conn, preface string) *peer {
	p := &peer{Framer: http2.NewFramer(conn, conn), conn: conn, got: make(chan string, 100)}
	p.encoder, p.ReadMetaHeaders = hpack.NewEncoder(&p.block), hpack.NewDecoder(tableBytes, nil)
	go func() {
		_, err := io.CopyN(io.Discard, conn, int64(len(preface)))
		for err == nil {
			var f http2.Frame
			if f, err = p.ReadFrame(); err == nil {
				p.got <- describe(f)
			}
		}
		p.got <- "closed"
	}()
	return p
}

func describe(f http2.Frame) string {
	switch f := f.(type) {
	case *http2.MetaHeadersFrame:
		return fmt.Sprint("headers ", f.StreamID, " ", f.Fields[0].Value)
	case *http2.DataFrame:
		return fmt.Sprint("data ", f.StreamID, " ", f.Length, " ", f.StreamEnded())
	case *http2.WindowUpdateFrame:
		return fmt.Sprint("window ", f.StreamID, " ", f.Increment)
	case *http2.RSTStreamFrame:
		return fmt.Sprint("reset ", f.StreamID, " ", f.ErrCode)
	case *http2.GoAwayFrame:
		return fmt.Sprint("goaway ", f.LastStreamID, " ", f.ErrCode)
	case *http2.SettingsFrame:
		if window, ok := f.Value(http2.SettingInitialWindowSize); ok {
			return fmt.Sprint("settings ", window)
		}
		return fmt.Sprint("settings ack=", f.IsAck())
	}
	return f.Header().Type.String()
}

// headers sends a header whose only field has this value, which is "grpc" for a gRPC call.
func (p *peer) headers(stream uint32, value string) {
	_ = p.encoder.WriteField(hpack.HeaderField{Name: "kind", Value: value})
	_ = p.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: p.block.Next(1), PadLength: 3,
		Priority: http2.PriorityParam{Weight: 1}})
	for more := true; more; more = p.block.Len() > 0 {
		fragment := p.block.Next(FrameBytesMax)
		_ = p.WriteContinuation(stream, p.block.Len() == 0, fragment)
	}
}

// want checks all that has arrived since the last call.
func (p *peer) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for len(p.got) > 0 {
		got = append(got, <-p.got)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %.80q, want %.80q", got, want)
	}
}

type fixture struct{ client, grpc, http *peer }

// run plays a connection on which the client has sent its SETTINGS and opened stream 1 to the gRPC server.
func run(t *testing.T, secondServes bool, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer func() { _ = far.Close() }()
		f := &fixture{client: newPeer(far, "")}
		f.grpc = newPeer(New(trickle{near}, Config{GRPCFirst: true,
			IsGRPC: func(fields []hpack.HeaderField) bool { return fields[0].Value == "grpc" },
			ServeSecond: func(c Conn) bool {
				f.http = newPeer(c, http2.ClientPreface)
				return secondServes
			}}), http2.ClientPreface)
		_ = f.client.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
		f.client.headers(1, "grpc")
		f.grpc.want(t, "settings 1048576", "headers 1 grpc")
		_ = f.grpc.WriteSettingsAck()
		f.grpc.headers(1, "answer")
		f.client.want(t, "settings ack=true", "headers 1 answer")
		test(t, f)
	})
}

// split opens stream 3 to the HTTP server, of whose start the client sees only the credit beyond WindowBytes.
func (f *fixture) split(t *testing.T) {
	f.client.headers(3, "json")
	synctest.Wait()
	f.http.want(t, "settings 1048576", "headers 3 json")
	_ = f.http.WriteSettings()
	_ = f.http.WriteWindowUpdate(0, WindowBytes-windowInitial+5)
	_ = f.http.WriteSettingsAck()
	f.client.want(t, "window 0 5")
}

func TestHeaders_SurviveTheSplitInBothDirections(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.split(t)
		long := strings.Repeat("\x7e", 40<<10)
		f.client.headers(5, "grpc") // from the table, as are both repeated answers
		f.client.headers(7, long)
		f.grpc.want(t, "headers 5 grpc")
		f.http.want(t, "headers 7 "+long)
		f.http.headers(3, "other")
		f.grpc.headers(5, "answer")
		f.http.headers(7, "other")
		f.client.want(t, "headers 3 other", "headers 5 answer", "headers 7 other")
	})
}

func TestStreams_FramesReachOnlyTheirServerAndLateDataIsCredited(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.split(t)
		_ = f.client.WriteData(1, false, make([]byte, 2))
		_ = f.client.WriteWindowUpdate(3, 9)
		_ = f.client.WriteRSTStream(3, http2.ErrCodeCancel)
		_ = f.client.WriteData(3, false, make([]byte, 4))
		_ = f.client.WritePing(false, [8]byte{})
		f.grpc.want(t, "data 1 2 false", "PING")
		f.http.want(t, "window 3 9", "reset 3 CANCEL")
		f.client.want(t, "window 0 4")
	})
}

func TestWindow_BothServersTogetherDoNotExceedIt(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		for range 4 {
			_ = f.grpc.WriteData(1, false, make([]byte, 16000))
			f.client.want(t, "data 1 16000 false")
		}
		f.split(t)
		go func() { _ = f.http.WriteData(3, true, make([]byte, 2000)) }()
		f.client.want(t, "data 3 1535 false")
		_ = f.grpc.WritePing(false, [8]byte{})
		f.client.want(t, "PING")
		_ = f.client.WriteWindowUpdate(0, 70_000)
		f.client.want(t, "data 3 465 true")
		f.grpc.want(t, "window 0 68465")
		f.http.want(t, "window 0 6000")
	})
}

func TestSettings_AreAcknowledgedOnceAfterBothServers(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.split(t)
		_ = f.client.WriteSettings()
		f.grpc.want(t, "settings ack=false")
		f.http.want(t, "settings ack=false")
		_ = f.grpc.WriteSettingsAck()
		f.client.want(t)
		_ = f.http.WriteSettingsAck()
		f.client.want(t, "settings ack=true")
	})
}

// A client repeats the requests after a GOAWAY's last stream, which would apply a write twice.
func TestGoAway_DisownsNoStreamOfTheOtherServer(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.split(t)
		f.client.headers(5, "grpc")
		f.client.headers(7, "json")
		f.grpc.want(t, "headers 5 grpc")
		_ = f.http.WriteGoAway(3, http2.ErrCodeNo, nil)
		f.client.want(t, "goaway 2147483647 NO_ERROR", "reset 7 REFUSED_STREAM")
		f.client.headers(9, "json")
		f.client.want(t, "reset 9 REFUSED_STREAM")
		_ = f.http.conn.Close()
		_ = f.grpc.WriteGoAway(5, http2.ErrCodeNo, nil)
		f.grpc.headers(5, "answer")
		f.client.want(t, "headers 5 answer")
		_ = f.grpc.conn.Close()
		f.client.want(t, "closed")
	})
}

func TestGoAway_IsSentIfTheSecondServerHasStopped(t *testing.T) {
	run(t, false, func(t *testing.T, f *fixture) {
		f.client.headers(3, "json")
		f.client.want(t, "goaway 2147483647 NO_ERROR", "reset 3 REFUSED_STREAM")
		_ = f.client.WriteData(1, true, nil)
		f.grpc.want(t, "data 1 0 true")
	})
}

func TestClose_OfAFailedServerEndsTheConnectionAndAWaitForWindow(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.split(t)
		written := make(chan error, 1)
		go func() { written <- f.grpc.WriteData(1, false, make([]byte, heldBytesMax)) }()
		f.client.want(t, "data 1 65535 false")
		_ = f.http.conn.Close()
		f.client.want(t, "closed")
		f.grpc.want(t, "closed")
		if err := <-written; !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
}

func TestDeadline_OfOneServerDoesNotEndASplitConnection(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		_ = f.grpc.conn.SetDeadline(time.Now().Add(time.Second))
		f.split(t)
		_ = f.http.conn.SetWriteDeadline(time.Now().Add(time.Second))
		time.Sleep(time.Minute)
		f.grpc.headers(1, "answer")
		f.client.want(t, "headers 1 answer")
	})
}

func TestInput_ThatIsMalformedOrTooLargeEndsTheConnection(t *testing.T) {
	for name, send := range map[string]func(*peer){
		"large frame":       func(p *peer) { _ = p.WriteData(1, false, make([]byte, FrameBytesMax+1)) },
		"large header":      func(p *peer) { p.headers(5, strings.Repeat("a", headerBytesMax)) },
		"lone continuation": func(p *peer) { _ = p.WriteContinuation(1, true, nil) },
		"window overflow":   func(p *peer) { _ = p.WriteWindowUpdate(0, windowMax) },
		"short update":      func(p *peer) { _ = p.WriteRawFrame(http2.FrameWindowUpdate, 0, 0, []byte{1}) },
		"excess padding":    func(p *peer) { _ = p.WriteRawFrame(http2.FrameHeaders, 0xc, 5, []byte{9}) },
		"unknown index":     func(p *peer) { _ = p.WriteRawFrame(http2.FrameHeaders, 0x4, 5, []byte{0xfe}) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, true, func(t *testing.T, f *fixture) {
				f.split(t)
				go send(f.client)
				f.grpc.want(t, "closed")
				f.http.want(t, "closed")
			})
		})
	}
}
