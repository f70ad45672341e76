package objectstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"troupe/cmd/internal/pemfile"

	"golang.org/x/sys/unix"
)

const (
	// unsentBytesMax limits the data that waits in the kernel to be sent. The kernel's default is several megabytes. While
	// such a buffer drains over a slow link, the upload would seem to have stalled.
	unsentBytesMax = 64 << 10
	// idleConnectionsMax is enough to reuse the connections of all parallel reads of a restore.
	idleConnectionsMax = 48
	idleTimeout        = 30 * time.Second
)

// newTransport returns an HTTP transport that uses only HTTP/1.1. With HTTP/1.1, cancelling a stalled request also
// closes its connection.
func newTransport(c s3Config) (*http.Transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.caFile != "" && c.endpoint.Scheme == "https" {
		data, err := os.ReadFile(c.caFile)
		if err != nil {
			return nil, fmt.Errorf("the CA file, from the URL or AWS_CA_BUNDLE: %w", err)
		}
		bundle, err := pemfile.ParseBundle(plainText(data))
		if err != nil {
			return nil, fmt.Errorf("the CA file %s, from the URL or AWS_CA_BUNDLE: %w", c.caFile, err)
		}
		if config.RootCAs, err = x509.SystemCertPool(); err != nil {
			config.RootCAs = x509.NewCertPool()
		}
		for _, certificate := range bundle.List {
			config.RootCAs.AddCert(certificate)
		}
	}
	// A dial continues after its request has been cancelled, so it needs timeouts of its own.
	dialer := &net.Dialer{Timeout: 2 * defaultStallTimeout, Control: limitUnsent}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dialer.DialContext, TLSClientConfig: config,
		TLSHandshakeTimeout: 2 * defaultStallTimeout, DisableCompression: true,
		MaxIdleConnsPerHost: idleConnectionsMax, IdleConnTimeout: idleTimeout,
	}, nil
}

func limitUnsent(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax) // may fail in a sandbox
	})
}

// watchedTransport runs every request under ctx, and calls progress whenever a request sends or receives data.
type watchedTransport struct {
	ctx      context.Context
	next     http.RoundTripper
	progress func()
}

func (t *watchedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.WithContext(t.ctx)
	if request.Body != nil {
		request.Body = &watchedBody{request.Body, t.progress}
	}
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if request.Header.Get("Range") != "" && response.StatusCode == http.StatusOK && response.ContentLength < 0 &&
		len(response.TransferEncoding) == 0 {
		response.Body.Close()
		return nil, errors.New("the response has no length, so a part of the object would pass for all of it")
	}
	t.progress()
	response.Body = &watchedBody{response.Body, t.progress}
	return response, nil
}

type watchedBody struct {
	io.ReadCloser
	progress func()
}

func (b *watchedBody) Read(p []byte) (int, error) {
	// Limit the size of each read, so that progress is reported often enough. A read of a chunked body returns only when
	// the chunk ends or p is full.
	n, err := b.ReadCloser.Read(p[:min(len(p), unsentBytesMax)])
	if n > 0 {
		b.progress()
	}
	return n, err
}
