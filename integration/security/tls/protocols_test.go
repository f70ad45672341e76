package tls

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const (
	jsonValue = `"dmFsdWU="`
	jsonPut   = `{"key":"a2V5","value":` + jsonValue + `}`
	jsonWatch = `{"create_request":{"key":"a2V5"}}`
)

// pages are requests, POST if they have a body, and a part of each response.
var pages = []struct{ path, body, want string }{
	{"/health", "", `"health":"true"`},
	{"/metrics", "", "etcd_server_has_leader 1"},
	{"/v3/kv/put", jsonPut, `"revision"`},
	{"/v3/kv/range", `{"key":"a2V5"}`, jsonValue},
}

func TestProtocolsShareOnePort(t *testing.T) {
	t.Parallel()
	onBoth(t, "mutual TLS", func(t *testing.T, kind harness.Kind) {
		s := harness.Start(t, harness.Options{Kind: kind, CA: testpki.NewCA("ca"), Args: quickStart})
		checkProtocols(t, s)
		if got := s.MustCtl(t, "--dial-timeout=1m", "--command-timeout=1m", "get", "key"); got != "key\nvalue\n" {
			t.Errorf("etcdctl get printed %q", got)
		}
		t.Run("curl", func(t *testing.T) { checkCurl(t, s) })
	})
}

// checkProtocols uses gRPC, HTTP/1.1, HTTP/2 and a websocket on the client port.
func checkProtocols(t *testing.T, s *harness.Server) {
	t.Helper()
	ctx := harness.Context(t, limit)
	must(t, endpointOf(s.URL).read(ctx, s.TLS))
	socket, _, err := websocket.Dial(ctx, s.URL+"/v3/watch", &websocket.DialOptions{HTTPClient: s.HTTPClient()})
	must(t, err)
	defer socket.CloseNow()
	expectMessage := func(want string) {
		if _, message, err := socket.Read(ctx); err != nil || !strings.Contains(string(message), want) {
			t.Fatalf("websocket: got %q, %v; want %s", message, err, want)
		}
	}
	must(t, socket.Write(ctx, websocket.MessageText, []byte(jsonWatch)))
	expectMessage(`"created":true`)
	for major := 1; major <= 2; major++ {
		transport := &http.Transport{TLSClientConfig: s.TLS.Clone(), ForceAttemptHTTP2: major == 2}
		t.Cleanup(transport.CloseIdleConnections)
		request := func(path, body string) *bufio.Scanner {
			method := http.MethodGet
			if body != "" {
				method = http.MethodPost
			}
			q, err := http.NewRequestWithContext(ctx, method, s.URL+path, strings.NewReader(body))
			must(t, err)
			r, err := transport.RoundTrip(q)
			must(t, err)
			t.Cleanup(func() { r.Body.Close() })
			if r.StatusCode != http.StatusOK || r.ProtoMajor != major {
				t.Fatalf("%s over HTTP/%d: %s %s", path, major, r.Proto, r.Status)
			}
			return bufio.NewScanner(r.Body)
		}
		watch := request("/v3/watch", jsonWatch)
		expectLine(t, watch, `"created":true`)
		for _, page := range pages {
			expectLine(t, request(page.path, page.body), page.want)
		}
		expectLine(t, watch, jsonValue)
		expectMessage(jsonValue)
	}
}

func expectLine(t *testing.T, lines *bufio.Scanner, want string) {
	t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), want) {
			return
		}
	}
	t.Fatalf("the response ended without %s: %v", want, lines.Err())
}

func checkCurl(t *testing.T, s *harness.Server) {
	if about, err := exec.Command("curl", "--version").Output(); err != nil || !strings.Contains(string(about), "HTTP2") {
		t.Skip("no curl with HTTP/2 is installed")
	}
	for _, version := range []string{"1.1", "2"} {
		for _, page := range pages {
			args := []string{"-q", "-sS", "--http" + version, "-w", " %{http_code} %{http_version}", s.URL + page.path}
			if page.body != "" {
				args = append(args, "-d", page.body)
			}
			out := harness.Run(t, harness.Command{Program: "curl", Args: append(args, s.ClientCerts.ClientFlags()...)})
			if out.Code != 0 || !strings.Contains(out.Stdout, page.want) || !strings.HasSuffix(out.Stdout, " 200 "+version) {
				t.Errorf("curl %q: exit code %d: %.200s%s", args, out.Code, out.Stdout, out.Stderr)
			}
		}
	}
}

// Clients pin the generated certificate, so it must survive a change of binary in either direction.
func TestAutoTLSCertificateSurvivesSwap(t *testing.T) {
	t.Parallel()
	onBoth(t, "generates it", func(t *testing.T, kind harness.Kind) {
		s := harness.New(t, harness.Options{Kind: kind, Args: append([]string{"--auto-tls"}, quickStart...)})
		s.URL, s.TLS = "https://"+s.Endpoint(), &tls.Config{InsecureSkipVerify: true}
		s.Start(t)
		s.Kill(t)
		generated, err := os.ReadFile(filepath.Join(s.Dir, "fixtures", "client", "cert.pem"))
		must(t, err)
		s.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		s.TLS.RootCAs.AppendCertsFromPEM(generated)
		s.UseKind(t, map[harness.Kind]harness.Kind{harness.Etcd: harness.Troupe, harness.Troupe: harness.Etcd}[kind])
		s.Start(t)
		checkProtocols(t, s)
	})
}

func TestAutoTLSMixedCluster(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Etcd}})
	for _, m := range c.Members {
		m.PeerURL = "https://" + endpointOf(m.PeerURL).address
	}
	for _, m := range c.Members {
		m.SetArgs("--peer-auto-tls", "--listen-peer-urls", m.PeerURL, "--initial-cluster", c.InitialCluster())
	}
	c.Start(t)
	c.AdvanceLog(t, 1)
	c.Converge(t)
}
