//go:build slow

package debugpage

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"troupe/integration/harness"
	"troupe/integration/testpki"
	"troupe/proto"
)

const (
	password   = "sesame-4711"
	introspect = "/troupe.introspect.v1.Introspect/"
)

// secured is a member with authentication enabled. root and admin have the root role; guest has none.
type secured struct {
	*harness.Server
	root  *clientv3.Client
	audit string
}

// succeeds unwraps a result: succeeds(call())(t).
func succeeds[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func startSecured(t *testing.T, ca *testpki.CA, args ...string) *secured {
	harness.TroupeOnly(t, "etcd's debug pages are public")
	s := &secured{audit: filepath.Join(t.TempDir(), "audit.log")}
	s.Server = harness.Start(t, harness.Options{CA: ca,
		Args: append(args, "--bcrypt-cost=4", "--enable-pprof", "--audit-log", s.audit)})
	c, ctx := s.Client(t), harness.Context(t, limit)
	for _, user := range []string{"root", "admin", "guest"} {
		succeeds(c.UserAdd(ctx, user, password))(t)
		if user != "guest" {
			succeeds(c.UserGrantRole(ctx, user, "root"))(t)
		}
	}
	succeeds(c.AuthEnable(ctx))(t)
	s.root = s.clientOf(t, "root")
	return s
}

func (s *secured) clientOf(t *testing.T, user string) *clientv3.Client {
	c := succeeds(clientv3.New(clientv3.Config{Endpoints: []string{s.URL}, TLS: s.TLS, DialTimeout: limit,
		Username: user, Password: password}))(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *secured) token(t *testing.T, user string) string {
	return succeeds(s.root.Authenticate(harness.Context(t, limit), user, password))(t).Token
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// expect sends "METHOD URL [BODY]" with further headers as "Name: value", and returns the response's body.
func (s *secured) expect(t *testing.T, want int, request, authorization string, headers ...string) string {
	t.Helper()
	words := append(strings.Fields(request), "")
	r := succeeds(http.NewRequestWithContext(harness.Context(t, limit), words[0], words[1],
		strings.NewReader(words[2])))(t)
	for _, header := range append(headers, "Authorization: "+authorization) {
		if name, value, _ := strings.Cut(header, ": "); value != "" {
			r.Header.Set(name, value)
		}
	}
	response, err := s.HTTPClient().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body := succeeds(io.ReadAll(response.Body))(t)
	if response.StatusCode != want {
		t.Errorf("%s with %q %q: %d %.200s, want %d", request, authorization, headers, response.StatusCode, body, want)
	}
	return string(body)
}

// audited stops the member and counts the audit records that have all the given strings.
func (s *secured) audited(t *testing.T, values ...string) (n int) {
	if s.Running() {
		s.Terminate(t)
	}
	for line := range strings.Lines(string(succeeds(os.ReadFile(s.audit))(t))) {
		all := true
		for _, value := range values {
			all = all && strings.Contains(line, `"`+value+`"`)
		}
		if all {
			n++
		}
	}
	return n
}

func TestAuth_PagesNeedRootAndShowNoSecrets(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := startSecured(t, nil, "--log-level=debug", "--warning-unary-request-duration=1ns",
		"--discovery-user=name:"+password, "--discovery-password", password)
	root, guest := s.token(t, "root"), s.token(t, "guest")
	var shown string
	for _, path := range []string{"actors", "clients", "keyspace", "loglevel", "%61ctors", "pprof/../actors",
		"../health/../debug/actors"} {
		for authorization, want := range map[string]int{
			"": 401, "nonsense": 401, "Basic !": 401, basic("root", password+"x"): 401, basic(password, ""): 401,
			guest: 403, basic("guest", password): 403, root: 200, "Bearer " + root: 200, basic("admin", password): 200,
		} {
			shown += s.expect(t, want, "GET "+s.URL+"/debug/"+path, authorization)
		}
	}
	s.expect(t, 401, "GET "+s.URL+"/debug/actors", basic("guest", password), "Accept: text/html")
	s.expect(t, 404, "GET "+s.URL+"/v2/keys", "")
	s.expect(t, 401, "POST "+s.URL+`/v3/kv/put {"key":"YQ=="}`, basic("root", password))
	s.expect(t, 400, "POST "+s.URL+`/v3/auth/user/add {"options":"`+password+`"}`, root)
	for _, path := range []string{"/health", "/livez", "/readyz", "/readyz/disk", "/version", "/metrics",
		"/debug/vars", "/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=1"} {
		shown += s.expect(t, 200, "GET "+s.URL+path, "")
	}
	logins, denials := s.audited(t, "login", "admin"), s.audited(t, "denial", "guest", "/debug/clients")
	if logins != 1 || denials != 2 {
		t.Errorf("%d password checks of admin and %d denials of guest, want 1 and 2", logins, denials)
	}
	if !s.Log().Contains("Auth/UserAdd") {
		t.Error("UserAdd was not logged as slow")
	}
	shown += strings.Join(s.Log().Lines(), "\n") + string(succeeds(os.ReadFile(s.audit))(t))
	for _, secret := range []string{password, root[:16], guest[:16], basic("admin", password)[6:], "$2a$", "JDJhJD"} {
		if at := strings.Index(shown, secret); at >= 0 {
			t.Errorf("%q is shown: %.300s", secret, shown[max(0, at-200):])
		}
	}
}

// startProfile starts a profile of an hour on the debug port. The channel reports the end of the request.
func (s *secured) startProfile(t *testing.T, debug, user string) <-chan error {
	r := succeeds(http.NewRequestWithContext(harness.Context(t, limit), http.MethodGet,
		debug+"/debug/pprof/profile?seconds=3600", nil))(t)
	r.SetBasicAuth(user, password)
	ended := make(chan error, 1)
	go func() {
		response, err := s.HTTPClient().Do(r)
		if err == nil {
			_, err = io.Copy(io.Discard, response.Body)
			_ = response.Body.Close()
		}
		ended <- err
	}()
	harness.Eventually(t, limit, "the profile runs", func() error {
		stacks := s.expect(t, 200, "GET "+debug+"/debug/pprof/goroutine?debug=1", basic("root", password))
		if !strings.Contains(stacks, "net/http/pprof.Profile") {
			return errors.New("no such goroutine")
		}
		return nil
	})
	return ended
}

func TestAuth_LosingRootEndsAccess(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s, ctx := startSecured(t, nil), harness.Context(t, limit)
	conn, admin := s.Conn(t), s.clientOf(t, "admin")
	asAdmin := metadata.AppendToOutgoingContext(ctx, "token", s.token(t, "admin"))
	get := func(ctx context.Context, method string) codes.Code {
		return code(conn.Invoke(ctx, introspect+method, new(proto.IntrospectRequest), new(proto.IntrospectPicture)))
	}
	if get(ctx, "Keyspace") != codes.InvalidArgument || get(asAdmin, "Get") != codes.OK {
		t.Error("Introspect does not tell root from an anonymous caller")
	}
	stream := succeeds(conn.NewStream(asAdmin, &grpc.StreamDesc{ServerStreams: true}, introspect+"Watch"))(t)
	if err := errors.Join(stream.SendMsg(&proto.IntrospectRequest{IntervalSeconds: 3600}),
		stream.RecvMsg(new(proto.IntrospectPicture))); err != nil {
		t.Fatal(err)
	}
	watch := admin.Watch(ctx, "k")
	page := "GET " + s.URL + "/debug/actors"
	s.expect(t, 200, page, basic("admin", password))
	s.expect(t, 401, page, basic("admin", "new"))

	succeeds(s.root.UserRevokeRole(ctx, "admin", "root"))(t)
	s.expect(t, 403, page, basic("admin", password))
	if err := stream.RecvMsg(new(proto.IntrospectPicture)); code(err) != codes.PermissionDenied {
		t.Errorf("the open stream: %v", err)
	}
	if r := <-watch; !strings.Contains(fmt.Sprint(r.Err()), rpctypes.ErrPermissionDenied.Error()) {
		t.Errorf("the running watch: %v", r.Err())
	}

	succeeds(s.root.UserGrantRole(ctx, "admin", "root"))(t)
	succeeds(s.root.UserChangePassword(ctx, "admin", "new"))(t)
	s.expect(t, 401, page, basic("admin", password))
	s.expect(t, 200, page, basic("admin", "new"))
	succeeds(s.root.AuthDisable(ctx))(t)
	s.expect(t, 200, page, basic("admin", password))
}

func TestAuth_DebugPortNeedsRootForProfiles(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	debug := "http://" + harness.FreeAddress(t)
	s := startSecured(t, nil, "--debug-listen-urls", debug)
	s.expect(t, 401, "GET "+debug+"/debug/vars", "")
	s.expect(t, 401, "GET "+debug+"/debug/pprof/heap", "")
	profiled := s.startProfile(t, debug, "admin")
	succeeds(s.root.UserRevokeRole(harness.Context(t, limit), "admin", "root"))(t)
	if err := <-profiled; err != nil {
		t.Errorf("the running profile: %v", err)
	}
}

func TestAuth_DebugPortWithoutQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	debug, metrics := "http://"+harness.FreeAddress(t), "http://"+harness.FreeAddress(t)
	s := startSecured(t, nil, "--debug-listen-urls", debug, "--listen-metrics-urls", metrics)
	succeeds(s.root.MemberAdd(harness.Context(t, limit), []string{"http://" + harness.FreeAddress(t)}))(t)
	root, change := basic("root", password), "PUT "+debug+"/debug/loglevel warn"
	s.expect(t, 401, change, "")
	for _, from := range []string{"Sec-Fetch-Site: same-site", "Origin: null", "Referer: http://other.test/"} {
		s.expect(t, 403, change, root, from)
		s.expect(t, 403, "GET "+debug+"/debug/pprof/profile", root, from)
		s.expect(t, 200, "GET "+debug+"/debug/clients", root, from)
	}
	s.expect(t, 200, change, root, "Origin: "+debug)
	s.expect(t, 200, "GET "+metrics+"/livez", "")
	if _, err := picture(t, strings.TrimPrefix(debug, "http://")); code(err) != codes.InvalidArgument {
		t.Errorf("anonymous Introspect: %v", err)
	}
}

func TestAuth_Certificates(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	ca := testpki.NewCA("ca")
	s := startSecured(t, ca)
	token := s.token(t, "root")
	for name, want := range map[string]int{"root": 200, "guest": 403, "unknown": 401, "": 401} {
		s.TLS = ca.Issue(testpki.Local(name)).ClientConfig(ca)
		s.expect(t, want, "GET "+s.URL+"/debug/actors", "")
		s.expect(t, 200, "GET "+s.URL+"/debug/actors", basic("root", password))
		s.expect(t, 200, "POST "+s.URL+`/v3beta/kv/range {"key":"YQ=="}`, token)
	}
}

func TestAuth_Browsers(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s, ctx := startSecured(t, nil, "--cors=*"), harness.Context(t, limit) // or another page gets no websocket at all
	token := s.token(t, "root")
	for _, c := range []struct {
		options websocket.DialOptions
		refused bool
	}{
		{websocket.DialOptions{}, true},
		{websocket.DialOptions{Subprotocols: []string{"Bearer", token}}, false},
		{websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {token}}}, false},
		{websocket.DialOptions{HTTPHeader: http.Header{"Cookie": {"token=" + token}, "Origin": {s.URL}}}, false},
		{websocket.DialOptions{HTTPHeader: http.Header{"Cookie": {"token=" + token}, "Origin": {"null"}}}, true},
	} {
		socket, _, err := websocket.Dial(ctx, s.URL+"/v3/watch", &c.options)
		if err != nil {
			t.Fatal(err)
		}
		sent := socket.Write(ctx, websocket.MessageText, []byte(`{"create_request":{"key":"YQ=="}}`))
		_, text, err := socket.Read(ctx)
		_ = socket.CloseNow()
		if got := string(text); !strings.Contains(got, "created") || strings.Contains(got, "canceled") != c.refused {
			t.Errorf("%+v: %s, %v", c, got, errors.Join(sent, err))
		}
	}
}
