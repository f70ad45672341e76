package gateway

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/conntest"
	"troupe/gateway/internal/jsonapi"
	"troupe/proto"
	"troupe/raftactor"
)

// postJSON sends a request to the JSON gateway on a connection of its own.
func postJSON(t *testing.T, e *edge, path, body string) (code int, answer string) {
	t.Helper()
	q, err := http.NewRequestWithContext(within(t), http.MethodPost, "http://"+e.addr+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(q)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return r.StatusCode, string(b)
}

// wantJSON checks a request whose answer has a code and a text in it.
func wantJSON(t *testing.T, e *edge, path, body string, code int, text string) {
	t.Helper()
	if got, answer := postJSON(t, e, path, body); got != code || !strings.Contains(answer, text) {
		t.Errorf("POST %s %.60s: %d %s, want %d with %q", path, body, got, answer, code, text)
	}
}

// openJSON sends a raw request with a body, of which only a part is sent, and leaves the connection open.
func openJSON(t *testing.T, e *edge, path, body string, length int) net.Conn {
	t.Helper()
	return say(t, e.addr, fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", path, length, body))
}

const aRange = `{"key":"aw=="}`

// Clients of the gateway leave the connections of probes alone.
func TestJSON_ConnectionsMayTakeAllButTheReserve(t *testing.T) {
	e := newBoundedEdge(t, nil, connectionsFor(2))
	e.ready()
	first := openJSON(t, e, "/v3/watch", "{", 100)
	openJSON(t, e, "/v3/watch", "{", 100)
	eventually(t, "both are in", func() bool { return e.admission.Limits.JSON.Open() == 2 })
	wantJSON(t, e, "/v3/kv/range", aRange, http.StatusTooManyRequests, tooManyRequests)
	if code, _ := get(t, e, "/health"); code != http.StatusOK {
		t.Errorf("/health: %d", code)
	}
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="json_connection"} 1`)
	if got := e.Clients(10); len(got) < 2 || got[0].Protocol != "json" && got[1].Protocol != "json" {
		t.Errorf("the clients are %+v", got)
	}
	first.Close()
	eventually(t, "one is out", func() bool { return e.conns.Len()-idle(e) == 1 })
	wantJSON(t, e, "/v3/kv/range", aRange, http.StatusOK, `"header"`)
}

// However many send however much, what is read and not decoded is bounded; small requests pass all the same.
func TestJSON_BodiesAreBoundedTogether(t *testing.T) {
	e := newReadyEdge(t, nil)
	large := `{"key":"` + strings.Repeat("A", 200<<10)
	hoarder := openJSON(t, e, "/v3/kv/put", large, len(large)+2)
	eventually(t, "the body is read, into a buffer that doubles", func() bool {
		return e.admission.Used(admission.JSONBody) == 3*int64(len(large))
	})
	release := leaveMemory(t, e, littleMemory)
	wantJSON(t, e, "/v3/kv/put", large+`"}`, http.StatusTooManyRequests, tooManyRequests)
	wantJSON(t, e, "/v3/watch", large+`"}`, http.StatusTooManyRequests, tooManyRequests)
	wantJSON(t, e, "/v3/kv/range", aRange, http.StatusOK, `"header"`)
	hoarder.Close()
	release()
	eventually(t, "the bytes are given back", func() bool { return e.admission.Used(admission.JSONBody) == 0 })
	wantJSON(t, e, "/v3/kv/put", large+`"}`, http.StatusOK, `"header"`)
	eventually(t, "nothing is left", func() bool { return e.admission.Used(admission.JSONBody) == 0 })
}

// An object of two bytes makes a message of many: what is decoded counts, not only what is read.
func TestJSON_BodiesCountWithWhatTheyAreDecodedTo(t *testing.T) {
	const objects = 3000
	e := newBoundedEdge(t, nil, func(s *Server) { s.json.BodyBytesMax = 3 * objects / 2 * jsonapi.ObjectBytes })
	e.ready()
	put := func(n int) string { return `{"key":"aw==","nothing":[{}` + strings.Repeat(`,{}`, n-1) + `]}` }
	wantJSON(t, e, "/v3/kv/put", put(2*objects), http.StatusBadRequest, "etcdserver: request is too large")
	wantJSON(t, e, "/v3/watch", put(2*objects), http.StatusBadRequest, "etcdserver: request is too large")
	release := leaveMemory(t, e, littleMemory)
	wantJSON(t, e, "/v3/kv/put", put(objects), http.StatusTooManyRequests, tooManyRequests)
	wantJSON(t, e, "/v3/kv/put", jsonPut(len(put(objects))), http.StatusOK, `"header"`)
	release()
	waiting, letGo := slowPut(e)
	hoarder := openJSON(t, e, "/v3/kv/put", put(objects), len(put(objects)))
	receive(t, waiting)
	if n := e.admission.Used(admission.JSONBody); n > 100 {
		t.Errorf("%d bytes are counted for a put of which only the key is left", n)
	}
	close(letGo)
	wantAnswer(t, bufio.NewReader(hoarder), http.StatusOK, `"header"`)
	eventually(t, "the bytes are given back", func() bool { return e.admission.Used(admission.JSONBody) == 0 })
}

// wantAnswer checks that the next response of a connection has a code and a text in it.
func wantAnswer(t *testing.T, from *bufio.Reader, code int, text string) {
	t.Helper()
	answer, err := http.ReadResponse(from, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != code || !strings.Contains(string(body), text) {
		t.Errorf("%s %s, %v; want %d with %q", answer.Status, body, err, code, text)
	}
}

func TestJSON_ABodyThatNeverComesIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	e := newBoundedEdge(t, nil, func(s *Server) { s.json.BodyTimeout = 50 * time.Millisecond })
	e.ready()
	answer, err := io.ReadAll(openJSON(t, e, "/v3/kv/put", `{"key":`, 100))
	if err != nil || !bytes.Contains(answer, []byte("504 Gateway Timeout")) ||
		!bytes.Contains(answer, []byte("took longer than 50ms")) {
		t.Errorf("%v, %s", err, answer)
	}
	eventually(t, "the connection is closed", func() bool { return e.conns.Len() == 0 })
}

func TestJSON_AStreamMayWaitWithItsFirstMessageAndAUnaryCallMayNot(t *testing.T) {
	t.Parallel()
	e := newBoundedEdge(t, nil, func(s *Server) { s.json.BodyTimeout = 200 * time.Millisecond })
	e.ready()
	plain := openJSON(t, e, "/v3/watch", "", len(aWatch))
	socket := dialSocket(t, e, "/v3/watch")
	e.watched(t)
	e.watched(t)
	_, _, err := dialSocket(t, e, "/v3/kv/range").Read(within(t))
	if websocket.CloseStatus(err) != websocket.StatusPolicyViolation || !strings.Contains(err.Error(), "200ms") {
		t.Errorf("unary call: %v", err)
	}
	_, _ = io.WriteString(plain, aWatch)
	_ = plain.SetReadDeadline(time.Now().Add(testPatience))
	if line, err := bufio.NewReader(plain).ReadString('\n'); !strings.Contains(line, "200 OK") {
		t.Errorf("HTTP: %q, %v", line, err)
	}
	_ = socket.Write(within(t), websocket.MessageText, []byte(aWatch))
	if _, message, err := socket.Read(within(t)); !bytes.Contains(message, []byte(`"created":true`)) {
		t.Errorf("websocket: %s, %v", message, err)
	}
}

func dialSocket(t *testing.T, e *edge, path string) *websocket.Conn {
	t.Helper()
	socket, _, err := websocket.Dial(within(t), "ws://"+e.addr+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.CloseNow() })
	return socket
}

func TestJSON_AWatchOutlivesAMalformedMessageButNotItsClient(t *testing.T) {
	e := newReadyEdge(t, nil)
	socket := dialSocket(t, e, "/v3/watch")
	for _, message := range []string{aWatch, "ping", "ping"} {
		_ = socket.Write(within(t), websocket.MessageText, []byte(message))
	}
	stream := e.watched(t)
	if _, message, err := socket.Read(within(t)); !bytes.Contains(message, []byte(`"created":true`)) {
		t.Fatalf("%s, %v", message, err)
	}
	event := make(chan string, 1)
	go func() {
		_, message, _ := socket.Read(t.Context())
		event <- string(message)
	}()
	if err := socket.Ping(within(t)); err != nil { // answered once the messages before it have been read
		t.Fatal(err)
	}
	stream.frames <- WatchFrame{Revision: 77}
	if message := receive(t, event); !strings.Contains(message, `"77"`) {
		t.Errorf("got %q", message)
	}
	_ = socket.CloseNow()
	receive(t, stream.closed)
}

// Of a stream that has ended while its client may go on, the connection is of no more use, and its place is free.
func TestJSON_AConnectionWhoseBodyNobodyReadsAnyMoreIsClosed(t *testing.T) {
	t.Parallel()
	e := newReadyEdge(t, nil)
	create := `{"create_request":{"key":"aw=="}}`
	ended := func(length int) (net.Conn, *bufio.Reader) {
		c := openJSON(t, e, "/v3/watch", create, length)
		_ = c.SetReadDeadline(time.Now().Add(testPatience))
		stream := e.watched(t)
		from := bufio.NewReader(c)
		r, err := http.ReadResponse(from, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		lines := bufio.NewReader(r.Body)
		if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, `"created":true`) {
			t.Fatalf("%v, %s", err, line)
		}
		stream.failed <- ErrNoLeader
		if rest, err := io.ReadAll(lines); err != nil || !bytes.Contains(rest, []byte(`"error":{`)) {
			t.Errorf("%v, %s", err, rest)
		}
		return c, from
	}
	_, unread := ended(len(create) + 100)
	if more, err := io.ReadAll(unread); err != nil || len(more) > 0 { // until the connection is closed
		t.Errorf("%v, %s", err, more)
	}
	eventually(t, "the place is free", func() bool { return e.admission.Limits.JSON.Open() == 0 })
	whole, _ := ended(len(create))
	wantServed(t, whole, aHealthRequest)
}

func TestJSON_ABodyThatIsTooLargeIsReadUpToABound(t *testing.T) {
	t.Parallel()
	e := newBoundedEdge(t, func(c *Config) { c.RequestBytesMax = 1024 },
		func(s *Server) { s.json.DiscardBytesMax = 1 << 20 })
	e.ready()
	most := jsonapi.BodyFactor * (1024 + grpcOverheadBytes)
	wantJSON(t, e, "/v3/kv/put", `{"key":"`+strings.Repeat("A", most)+`"}`, http.StatusTooManyRequests, "larger than max")
	l := conntest.Listen(t)
	go func() { _ = e.ServeClients(fixedBufferListener{l}) }()
	c := openJSON(t, &edge{addr: l.Addr().String()}, "/v3/kv/put", `{"key":"`, 1<<40)
	sent, err := io.Copy(c, neverEnding{})
	if err == nil || sent > 16<<20 {
		t.Errorf("it took %d bytes: %v", sent, err)
	}
}

// fixedBufferListener keeps the kernel from growing receive buffers, which it does up to 32 MiB, depending on timing.
type fixedBufferListener struct{ net.Listener }

func (l fixedBufferListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return c, c.(*net.TCPConn).SetReadBuffer(256 << 10)
}

// neverEnding is a text without an end.
type neverEnding struct{}

func (neverEnding) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'A'
	}
	return len(p), nil
}

// largeRange makes every range of the fake answer with a value of that size.
func largeRange(e *edge, size int) {
	e.room.set(func() {
		e.room.rangeFn = func(*pb.RangeRequest) (*proto.Result, error) {
			return e.room.result(&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: []byte("k"), Value: make([]byte, size)}}}), nil
		}
	})
}

// A large answer is in the ledger with its encoding, until its client has read it or is gone.
func TestJSON_LargeAnswersCountUntilTheyAreRead(t *testing.T) {
	const size = 16 << 20 // more than the kernel keeps for a connection
	e := newReadyEdge(t, nil)
	largeRange(e, size)
	inUse := func() int64 {
		bytes := e.admission.Stats().ResponseBytes
		return bytes
	}
	reader := openJSON(t, e, "/v3/kv/range", aRange, len(aRange))
	quitter := openJSON(t, e, "/v3/kv/range", aRange, len(aRange))
	eventually(t, "both answers are in flight", func() bool { return inUse() >= 2*size })
	quitter.Close()
	eventually(t, "one is given back", func() bool { return inUse() < 2*size })
	answer, err := http.ReadResponse(bufio.NewReader(reader), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if n, err := io.Copy(io.Discard, answer.Body); err != nil || n < size {
		t.Errorf("read %d bytes, %v", n, err)
	}
	eventually(t, "the other is too", func() bool { return inUse() == 0 })
}

// A watch whose client does not read takes one response from the room and waits with it, however many there are.
func TestJSON_AWatchThatIsNotReadTakesOneResponse(t *testing.T) {
	e := newReadyEdge(t, nil)
	body := `{"create_request":{"key":"aw=="}}`
	reader := openJSON(t, e, "/v3/watch", body, len(body))
	stream := e.watched(t)
	event := make([]byte, 2<<20)
	frame := WatchFrame{Revision: 5, Events: [][]byte{{15<<3 | 2, 0x80, 0x80, 0x80, 0x01}, event}}
	stream.frames <- frame // field 15, which a client skips, takes no JSON
	eventually(t, "what takes no JSON is passed", func() bool { return len(stream.frames) == 0 })
	value := &pb.WatchResponse{Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("k"), Value: event}}}}
	frame.Events = [][]byte{encode(t, value)}
	go func() {
		for range 16 {
			stream.frames <- frame
		}
	}()
	eventually(t, "the client holds it up", func() bool {
		inUse := e.admission.Stats().ResponseBytes
		return len(stream.frames) > 4 && inUse > int64(len(event))/2
	})
	reader.Close()
	receive(t, stream.closed)
	eventually(t, "it is given back", func() bool {
		inUse := e.admission.Stats().ResponseBytes
		return inUse == 0 && e.admission.Limits.Streams.Open() == 0 && e.admission.Limits.JSON.Open() == 0
	})
}

// The log and the pages name the client, not the gateway.
func TestJSON_TheClientIsSeenAsItself(t *testing.T) {
	e := newSlowEdge(t, &slowRoom{propose: 2 * time.Millisecond})
	put := `{"key":"aw==","value":"dg=="}`
	c := openJSON(t, e, "/v3/kv/put", put, len(put))
	if got := awaitStats(t, e)["remote"]; got != c.LocalAddr().String() {
		t.Errorf("the log names %v, the client is %v", got, c.LocalAddr())
	}
	create := `{"create_request":{"key":"aw=="}}`
	watch := openJSON(t, e, "/v3/watch", create, len(create))
	eventually(t, "the page shows the stream", func() bool {
		for _, client := range e.Clients(10) {
			if client.Remote == watch.LocalAddr().String() && client.Streams == 1 && client.Protocol == "json" {
				return true
			}
		}
		return false
	})
}

// A stop answers what was admitted and ends streams with the reason, be they of HTTP or of a websocket.
func TestJSON_AStopAnswersAndEndsStreams(t *testing.T) {
	t.Parallel()
	e := newReadyEdge(t, nil)
	waiting, letGo := slowPut(e)
	create := `{"create_request":{"key":"aw=="}}`
	watch := bufio.NewReader(openJSON(t, e, "/v3/watch", create, len(create)))
	watching, err := http.ReadResponse(watch, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer watching.Body.Close()
	put := openJSON(t, e, "/v3/kv/put", aRange, len(aRange))
	receive(t, waiting)
	stopped := stopHolds(t, e)
	if lines, err := io.ReadAll(watching.Body); err != nil ||
		!bytes.Contains(lines, []byte(`"message":"etcdserver: server stopped"`)) {
		t.Errorf("the watch: %v, %s", err, lines)
	}
	close(letGo)
	if answer, err := io.ReadAll(put); err != nil || !bytes.Contains(answer, []byte("200 OK")) {
		t.Errorf("the put: %v, %s", err, answer)
	}
	if err := receive(t, stopped); err != nil {
		t.Error(err)
	}
}

// encode encodes a message.
func encode(t *testing.T, m protobuf.Message) []byte {
	t.Helper()
	b, err := protobuf.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The gateway's calls are calls like any other: they take places, and are counted. An overload is no fault of the
// member's: the status of HTTP says so, whatever the code of gRPC is.
func TestJSON_CallsAreUnderTheLimitsOfGRPC(t *testing.T) {
	e := newReadyEdge(t, withMemory(16<<20))
	letGo := blockReads(t, e)
	ended := flood(t, e, 1)
	release := leaveMemory(t, e, 0)
	const refused = `"code":2,"message":"etcdserver: too many requests"`
	wantJSON(t, e, "/v3/kv/range", aRange, http.StatusTooManyRequests, refused)
	release()
	letGo()
	ended()
	wantJSON(t, e, "/v3/kv/range", aRange, http.StatusOK, `"header"`)
	p := serveTLS(t, e.ServeClients, false)
	client := p.http(t, "h2")
	p.watchJSON(t, client) // which has the connection kept
	release = leaveMemory(t, e, 0)
	wantFetched(t, client, "https://"+p.addr+"/v3/watch", aWatch, "HTTP/2.0 429")
	release()
	e.room.set(func() {
		e.room.proposeFn = func(*pb.InternalRaftRequest) (*proto.Result, error) {
			return nil, raftactor.ErrTooManyRequests
		}
	})
	lock := `{"name":"bg=="}`
	wantJSON(t, e, "/v3/lock/lock", lock, http.StatusTooManyRequests, `"message":"etcdserver: too many requests"`)
	e.room.set(func() {
		e.room.proposeFn = func(*pb.InternalRaftRequest) (*proto.Result, error) { return nil, raftactor.ErrTimeout }
	})
	wantJSON(t, e, "/v3/lock/lock", lock, http.StatusServiceUnavailable, `"message":"etcdserver: request timed out"`)
	wantPage(t, e, "/metrics", `grpc_server_handled_total{grpc_code="OK",grpc_method="Range",`+
		`grpc_service="etcdserverpb.KV",grpc_type="unary"} 2`, `troupe_gateway_rejected_total{kind="stream"} 1`)
}

func TestJSON_EtcdsRefusalComesBeforeThatOfAGuard(t *testing.T) {
	e := newReadyEdge(t, func(*Config) {})
	const put = `{"request_put":{"key":"aw=="}}`
	for operations, want := range map[string]string{
		put:                                "a comparison has the unknown field",
		`{"request_range":{"key":"aw=="}}`: "a comparison has the unknown field",
		`{"Request":{}}`:                   "etcdserver: key not found",
		`{"request_put":{}}`:               "etcdserver: key is not provided",
		put + "," + put:                    "etcdserver: duplicate key given in txn request",
		strings.Repeat(put+",", 200) + put: "etcdserver: too many operations in txn request",
	} {
		body := `{"compare":[{"target":1,"key":"aw==","TargetUnion":null}],"success":[` + operations + `]}`
		wantJSON(t, e, "/v3/kv/txn", body, http.StatusBadRequest, want)
	}
}
