//go:build compat

package flags

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

// freeURL gives the URL of a port that nobody else takes while the test runs.
func freeURL(t *testing.T) string { return harness.New(t, harness.Options{}).URL }

// With --listen-client-http-urls the client URLs speak gRPC only and the others everything but gRPC, as with etcd.
func TestFlags_HTTPMayHavePortsOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		t.Run(kind.String(), func(t *testing.T) {
			pages := freeURL(t)
			s := harness.New(t, harness.Options{Kind: kind, Args: []string{"--listen-client-http-urls", pages}})
			if err := s.Launch(); err != nil {
				t.Fatal(err)
			}
			if !s.Log().Wait(harness.Context(t, limit), harness.ReadyMessage) {
				t.Fatalf("it does not serve:\n%s", s.Log().Ending())
			}
			harness.Serves(t, s)
			for _, path := range []string{"/health", "/metrics", "/version", "/readyz"} {
				harness.Eventually(t, limit, "the page "+path, func() error { // etcd opens its ports one after the other
					if status, body, err := get(t, pages+path); err != nil || status != http.StatusOK {
						return errors.New(body)
					}
					return nil
				})
				if status, body, err := get(t, s.URL+path); err == nil {
					t.Errorf("the client port answers %s: %d %.80s", path, status, body)
				}
			}
			if preface(t, pages) {
				t.Errorf("the port for HTTP speaks gRPC")
			}
		})
	}
}

// preface reports whether a port answers the beginning of an HTTP/2 connection, which is that of gRPC.
func preface(t *testing.T, url string) bool {
	t.Helper()
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(url, "http://"), limit)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(limit))
	const settings = 4 // the type of the first frame of either side (RFC 9113, section 6.5)
	frame := []byte{0, 0, 0, settings, 0, 0, 0, 0, 0}
	if _, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"+string(frame)); err != nil {
		return false
	}
	_, err = io.ReadFull(conn, frame)
	return err == nil && frame[3] == settings
}
