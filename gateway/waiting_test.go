package gateway

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"troupe/gateway/internal/admission"
)

// queuedBytes returns the size of the requests that wait for memory.
func queuedBytes(e *edge) int64 { return gateShown(e, "queued_bytes") }

// jsonPut is a put whose text has about size bytes.
func jsonPut(size int) string {
	return `{"key":"aw==","value":"` + strings.Repeat("AAAA", size/4) + `"}`
}

func TestWaiting_LargeRequestsOfEveryKindWaitForTheirShare(t *testing.T) {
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
			if code, answer := postJSON(t, e, "/v3/kv/put", jsonPut(size)); code != http.StatusOK {
				return fmt.Errorf("%d %s", code, answer)
			}
			return nil
		},
	} {
		e := newReadyEdge(t, nil)
		release := fillRequests(t, e, kind, 0)
		var callers sync.WaitGroup
		for range 5 {
			callers.Go(func() {
				if err := call(e); err != nil {
					t.Errorf("kind %d: %v", kind, err)
				}
			})
		}
		eventually(t, "all have arrived and wait", func() bool { return queuedBytes(e) >= 5*size })
		release()
		callers.Wait()
		eventually(t, "the memory is free", func() bool { return queuedBytes(e)+e.admission.Used(kind) == 0 })
	}
}

func TestWaiting_ARequestWhoseCallerLeavesIsNotProposed(t *testing.T) {
	e := newReadyEdge(t, nil)
	release := fillRequests(t, e, admission.Request, 0)
	ctx, leave := context.WithCancel(within(t))
	go func() {
		_, _ = pb.NewKVClient(e.conn).Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 200<<10)})
	}()
	eventually(t, "it waits", func() bool { return queuedBytes(e) > 0 })
	leave()
	eventually(t, "it has left", func() bool { return queuedBytes(e)+e.admission.Limits.Requests.Open() == 0 })
	if release(); len(e.room.proposed()) > 0 {
		t.Error("it was proposed")
	}
}

func TestWaiting_LoginsTakeNoSlotOfOtherCalls(t *testing.T) {
	e := newReadyEdge(t, nil)
	connect(t, e.conn)
	leaveMemory(t, e, 0)
	_, _ = pb.NewAuthClient(e.conn).Authenticate(within(t), &pb.AuthenticateRequest{})
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="login"} 1`)
}

func TestJSON_ABodyMayTakeAnyTimeWhileItMovesOrWaitsForMemory(t *testing.T) {
	t.Parallel()
	const timeout, steps, stepBytes = 2 * time.Second, 12, 32 << 10
	e := newBoundedEdge(t, nil, func(s *Server) { s.json.BodyTimeout = timeout })
	e.ready()
	release := fillRequests(t, e, admission.JSONBody, 0)
	body := jsonPut(steps * stepBytes)
	plain, socket := openJSON(t, e, "/v3/kv/put", "", len(body)), dialSocket(t, e, "/v3/kv/put")
	message, err := socket.Writer(within(t), websocket.MessageText)
	for rest := strings.NewReader(body); err == nil; time.Sleep(timeout / (steps - 2)) {
		_, err = io.CopyN(io.MultiWriter(plain, message), rest, stepBytes)
	}
	_ = message.Close()
	eventually(t, "both wait", func() bool { return queuedBytes(e) >= 2*int64(len(body)) })
	time.Sleep(timeout + timeout/10)
	release()
	_ = plain.SetReadDeadline(time.Now().Add(testPatience))
	if line, err := bufio.NewReader(plain).ReadString('\n'); !strings.Contains(line, "200 OK") {
		t.Errorf("HTTP: %q, %v", line, err)
	}
	if _, answer, err := socket.Read(within(t)); !strings.Contains(string(answer), `"header"`) {
		t.Errorf("websocket: %s, %v", answer, err)
	}
}

// How far the window grows on which link is tested in internal/conn.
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
