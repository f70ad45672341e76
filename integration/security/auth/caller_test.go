//go:build slow

package auth

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"troupe/integration/harness"
)

const waitTimeout = time.Minute

// Outcomes of a call.
const (
	ok           = "OK"
	endOfStream  = "end of stream"
	denied       = "PermissionDenied: etcdserver: permission denied"
	noUser       = "InvalidArgument: etcdserver: user name is empty"
	invalidToken = "Unauthenticated: etcdserver: invalid auth token"
	oldRevision  = "InvalidArgument: etcdserver: revision of auth store is old"
	loginFailed  = "InvalidArgument: etcdserver: authentication failed, invalid user ID or password"
)

// caller makes requests with one token, or none. Unlike etcd's client it never retries or logs in again.
type caller struct {
	server *harness.Server
	conn   *grpc.ClientConn
	name   string
	token  string
}

var bytesField = regexp.MustCompile(`'[^']*'`)

// expand returns a request as JSON. Tests write bytes fields in single quotes, without base64, and \0 for a zero byte.
func expand(request string) string {
	return bytesField.ReplaceAllStringFunc(request, func(quoted string) string {
		text := strings.ReplaceAll(strings.Trim(quoted, "'"), `\0`, "\x00")
		return `"` + base64.StdEncoding.EncodeToString([]byte(text)) + `"`
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func outcomeOf(err error) string {
	switch {
	case err == nil:
		return ok
	case errors.Is(err, io.EOF):
		return endOfStream
	}
	return fmt.Sprintf("%s: %s", status.Code(err), status.Convert(err).Message())
}

func (c caller) withToken(name, token string) caller {
	c.name, c.token = name, token
	return c
}

// stream is an RPC in progress. A unary call is a stream with one message in each direction.
type stream struct {
	grpc.ClientStream
	method method
	cancel context.CancelFunc
}

// open starts an RPC and sends its first request.
func (c caller) open(t *testing.T, name, request string) stream {
	t.Helper()
	m, found := methods()[name]
	if !found {
		t.Fatalf("unknown method %s", name)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	if c.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", c.token)
	}
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: name == "Watch/Watch" || name == "Lease/LeaseKeepAlive"}
	opened, err := c.conn.NewStream(ctx, desc, m.fullName)
	must(t, err)
	s := stream{opened, m, cancel}
	s.send(t, request)
	return s
}

func (s stream) send(t *testing.T, request string) {
	t.Helper()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(s.method.in.FullName())
	must(t, err)
	message := kind.New().Interface()
	must(t, protojson.Unmarshal([]byte(expand(request)), message))
	if err := s.SendMsg(message); !errors.Is(err, io.EOF) { // after EOF, receive reports the status
		must(t, err)
	}
}

// receive returns the next response and its outcome. A cancelled watch has the outcome that its reason quotes.
func (s stream) receive(t *testing.T) (proto.Message, string) {
	t.Helper()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(s.method.out.FullName())
	must(t, err)
	message := kind.New().Interface()
	err = s.RecvMsg(message)
	if watch, is := message.(*pb.WatchResponse); is && watch.CancelReason != "" {
		return message, "cancelled: " + watch.CancelReason
	}
	return message, outcomeOf(err)
}

// cancelled returns the outcome of a watch that is refused with the given error.
func cancelled(outcome string) string {
	return "cancelled: rpc error: code = " + strings.Replace(outcome, ": ", " desc = ", 1)
}

func (s stream) expect(t *testing.T, want string) proto.Message {
	t.Helper()
	response, got := s.receive(t)
	if got != want {
		t.Fatalf("%s: got %q (%v), want %q", s.method.fullName, got, response, want)
	}
	return response
}

// call returns the first response of an RPC.
func (c caller) call(t *testing.T, name, request string) (proto.Message, string) {
	t.Helper()
	s := c.open(t, name, request)
	defer s.cancel()
	return s.receive(t)
}

// do makes a call that must succeed.
func (c caller) do(t *testing.T, name, request string) proto.Message {
	t.Helper()
	response, got := c.call(t, name, request)
	if got != ok {
		t.Fatalf("%s: %s %.200s as %s: %s", c.server.Kind, name, request, c.name, got)
	}
	return response
}

func (c caller) expect(t *testing.T, want, name, request string) {
	t.Helper()
	if _, got := c.call(t, name, request); got != want {
		t.Errorf("%s: %s %.300s as %s: got %q, want %q", c.server.Kind, name, request, c.name, got, want)
	}
}

// request sends an HTTP request with the token in the Authorization header.
func (c caller) request(t *testing.T, verb, path, body string) *http.Response {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, waitTimeout), verb, c.server.URL+path,
		strings.NewReader(expand(body)))
	must(t, err)
	if c.token != "" {
		request.Header.Set("Authorization", c.token)
	}
	response, err := c.server.HTTPClient().Do(request)
	must(t, err)
	return response
}

func (c caller) get(t *testing.T, path string) (code int, body string) {
	t.Helper()
	response := c.request(t, http.MethodGet, path, "")
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, string(text)
}
