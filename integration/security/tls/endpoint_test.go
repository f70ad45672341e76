//go:build slow

package tls

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const limit = clustertest.Timeout

// quickStart shortens the first election of a single member.
var quickStart = []string{"--heartbeat-interval=20", "--election-timeout=100"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, leaf *testpki.Leaf, trusted ...*testpki.CA) testpki.Files {
	t.Helper()
	files, err := leaf.Write(t.TempDir(), trusted...)
	must(t, err)
	return files
}

// waitLog waits for one log line that contains all the parts.
func waitLog(t *testing.T, s *harness.Server, parts ...string) {
	t.Helper()
	clustertest.Retry(t, "read the log", func(context.Context) error {
		for _, line := range s.Log().Lines() {
			if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
				return nil
			}
		}
		return fmt.Errorf("no line contains %q", parts)
	})
}

// endpoint is a listening socket. Each call on it opens a new connection, in plaintext if config is nil.
type endpoint struct{ network, address string }

func endpointOf(url string) endpoint {
	scheme, address, _ := strings.Cut(url, "://")
	if scheme == "unixs" {
		return endpoint{"unix", address}
	}
	return endpoint{"tcp", address}
}

func (e endpoint) dial(ctx context.Context, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, e.network, e.address)
}

// get requests a page over HTTP/1.1 and requires status 200.
func (e endpoint) get(ctx context.Context, config *tls.Config, path string) error {
	url := "https://127.0.0.1"
	if config == nil {
		url = "http://127.0.0.1"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{
		TLSClientConfig: config, DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return e.dial(ctx, "") },
	}
	r, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", r.Status, body)
	}
	return err
}

// read makes a linearizable read over gRPC, without retries.
func (e endpoint) read(ctx context.Context, config *tls.Config) error {
	creds := insecure.NewCredentials()
	if config != nil {
		creds = credentials.NewTLS(config)
	}
	conn, err := grpc.NewClient("passthrough:///127.0.0.1",
		grpc.WithContextDialer(e.dial), grpc.WithTransportCredentials(creds))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("key")})
	return err
}
