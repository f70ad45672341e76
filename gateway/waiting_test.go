package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"troupe/gateway/internal/admission"
)

// queuedBytes returns the size of the requests that are arriving.
func queuedBytes(e *edge) int64 { return gateShown(e, "queued_bytes") }

// jsonPut is a put whose text has about size bytes.
func jsonPut(size int) string {
	return `{"key":"aw==","value":"` + strings.Repeat("AAAA", size/4) + `"}`
}

func TestWaiting_LargeRequestsOfEveryKindAreRefusedAtOnceAndPassLater(t *testing.T) {
	const size = 200 << 10
	for kind, call := range map[admission.Kind]func(*edge) error{
		admission.Request: func(e *edge) error {
			_, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("a"), Value: make([]byte, size)})
			return err
		},
		admission.Control: func(e *edge) error {
			_, err := openWatch(t, e, make([]byte, size)).Recv()
			return err
		},
		admission.JSONBody: func(e *edge) error {
			if code, response := postJSON(t, e, "/v3/kv/put", jsonPut(size)); code != http.StatusOK {
				return fmt.Errorf("%d %s", code, response)
			}
			return nil
		},
	} {
		e := newReadyEdge(t, nil)
		release := leaveMemory(t, e, littleMemory)
		if err := call(e); err == nil || !strings.Contains(err.Error(), tooManyRequests) || len(e.room.proposed()) > 0 {
			t.Errorf("kind %d: %v, with %d proposals", kind, err, len(e.room.proposed()))
		}
		release()
		if err := call(e); err != nil {
			t.Errorf("kind %d: %v", kind, err)
		}
		eventually(t, "the memory is free", func() bool { return queuedBytes(e)+e.admission.Used(kind) == 0 })
	}
}

func TestWaiting_LoginsTakeNoSlotOfOtherCalls(t *testing.T) {
	e := newReadyEdge(t, nil)
	connect(t, e.conn)
	takeAllMemory(e)
	_, _ = pb.NewAuthClient(e.conn).Authenticate(within(t), &pb.AuthenticateRequest{})
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="login"} 1`)
}

func TestJSON_ABodyMayTakeAnyTimeWhileItMoves(t *testing.T) {
	t.Parallel()
	const timeout, steps, stepBytes = 2 * time.Second, 12, 32 << 10
	e := newBoundedEdge(t, nil, func(s *Server) { s.json.BodyTimeout = timeout })
	e.ready()
	body := jsonPut(steps * stepBytes)
	plain, socket := openJSON(t, e, "/v3/kv/put", "", len(body)), dialSocket(t, e, "/v3/kv/put")
	message, err := socket.Writer(within(t), websocket.MessageText)
	for rest := strings.NewReader(body); err == nil; time.Sleep(timeout / (steps - 2)) {
		_, err = io.CopyN(io.MultiWriter(plain, message), rest, stepBytes)
	}
	_ = message.Close()
	_ = plain.SetReadDeadline(time.Now().Add(testPatience))
	if line, err := bufio.NewReader(plain).ReadString('\n'); !strings.Contains(line, "200 OK") {
		t.Errorf("HTTP: %q, %v", line, err)
	}
	if _, response, err := socket.Read(within(t)); !strings.Contains(string(response), `"header"`) {
		t.Errorf("websocket: %s, %v", response, err)
	}
}

// How far the window grows on which link is tested in package conn.
func TestServer_LetsAFastClientUploadMuchInOneRoundTrip(t *testing.T) {
	c := say(t, newReadyEdge(t, nil).addr, http2Hello)
	frames, data := http2.NewFramer(c, c), make([]byte, 16<<10)
	for window, open := 1<<16-1, 0; window < 2<<20; {
		// Data counts whether or not its stream is open. Each frame is answered by one update.
		for ; window >= len(data); window -= len(data) {
			if err := frames.WriteData(1, false, data); err != nil {
				t.Fatal(err)
			}
			open++
		}
		for open > 0 {
			f, err := frames.ReadFrame()
			if err != nil {
				t.Fatalf("with a window of %d bytes: %v", window, err)
			}
			if update, ok := f.(*http2.WindowUpdateFrame); ok && update.StreamID == 0 {
				if window += int(update.Increment); update.Increment > 1 { // the first rounds 65,535 up
					open--
				}
			}
		}
	}
}
