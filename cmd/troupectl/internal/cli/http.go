package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const pageBytesMax = 32 << 20

// HTTPError is a response with a status other than 200.
type HTTPError struct {
	Status int
	Body   []byte
}

func (e *HTTPError) Error() string {
	switch e.Status {
	case http.StatusNotFound:
		return "no such page; the member is etcd, or serves it on --debug-listen-urls or --listen-client-http-urls"
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Sprintf("%.200s; pass a --user or a certificate with the root role", e.text())
	}
	return fmt.Sprintf("HTTP %d: %.500s", e.Status, e.text())
}

func (e *HTTPError) text() string { return Text(strings.TrimSpace(string(e.Body))) }

// Get sends an HTTP GET for path, which may include a query, to an endpoint. It uses the same TLS settings and
// credentials as the gRPC clients. If ctx has no deadline, --command-timeout applies. For a status other than 200, the
// error wraps an *HTTPError.
func (e *Env) Get(ctx context.Context, endpoint, path string) ([]byte, error) {
	return e.request(ctx, http.MethodGet, endpoint, path)
}

// Post is like Get, but sends a POST without a body.
func (e *Env) Post(ctx context.Context, endpoint, path string) ([]byte, error) {
	return e.request(ctx, http.MethodPost, endpoint, path)
}

func (e *Env) request(ctx context.Context, method, endpoint, path string) ([]byte, error) {
	config, err := e.configure(ctx, clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return nil, err
	}
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = e.Timeout(ctx)
		defer cancel()
	}
	body, err := e.fetch(ctx, config, method, path)
	if err == nil {
		return body, nil
	}
	if _, answered := errors.AsType[*HTTPError](err); !answered && ctx.Err() == nil {
		if found := e.Probe(ctx, endpoint); !found.Reachable {
			return nil, found
		}
	}
	return nil, fmt.Errorf("%s: %w", Text(endpoint), err)
}

func (e *Env) fetch(ctx context.Context, config clientv3.Config, method, path string) ([]byte, error) {
	t, err := e.parseEndpoint(config.Endpoints[0])
	if err != nil {
		return nil, err
	}
	scheme := "http://"
	if t.secure {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, method, scheme+filepath.Base(t.address)+path, nil)
	if err != nil {
		return nil, err
	}
	if config.Token != "" {
		request.Header.Set("Authorization", config.Token)
	} else if config.Username != "" {
		request.SetBasicAuth(config.Username, config.Password)
	}
	transport := &http.Transport{
		TLSClientConfig: config.TLS, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: e.dialTimeout}).DialContext(ctx, t.network, t.address)
		},
	}
	response, err := transport.RoundTrip(request) // follows no redirects, so the credentials go nowhere else
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, pageBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(body) > pageBytesMax:
		return nil, fmt.Errorf("the response exceeds %d MiB", pageBytesMax>>20)
	case response.StatusCode != http.StatusOK:
		return nil, &HTTPError{Status: response.StatusCode, Body: body}
	}
	return body, nil
}
