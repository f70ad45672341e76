// Package tunnel connects to an address through an HTTP, HTTPS or SOCKS5 proxy. net/http can do that too, but
// net/http then runs the TLS handshake with the peer itself, without the member's certificate checks.
package tunnel

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/proxy"
)

const replyBytesMax = 32 << 10

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// Secure runs the client's TLS handshake with the server at address. It closes c on error.
type Secure func(ctx context.Context, c net.Conn, address string) (net.Conn, error)

// Open returns a connection to address through the proxy via. The proxy resolves the host name in address. secure is
// used to connect to an https proxy.
func Open(ctx context.Context, dialer *net.Dialer, secure Secure, via *url.URL, address string) (net.Conn, error) {
	port, isHTTP := defaultPorts[via.Scheme]
	if !isHTTP {
		return openSOCKS(ctx, dialer, via, address)
	}
	proxyAddress := net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), port))
	conn, err := dialer.DialContext(ctx, "tcp", proxyAddress)
	if err == nil && via.Scheme == "https" {
		conn, err = secure(ctx, conn, proxyAddress)
	}
	if err != nil {
		return nil, err
	}
	keep := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = connect(conn, via.User, address)
	if !keep() {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func openSOCKS(ctx context.Context, dialer *net.Dialer, via *url.URL, address string) (net.Conn, error) {
	socks, err := proxy.FromURL(via, dialer)
	if err != nil {
		return nil, err
	}
	withContext, ok := socks.(proxy.ContextDialer)
	if !ok {
		return nil, fmt.Errorf("unsupported proxy scheme %q", via.Scheme)
	}
	return withContext.DialContext(ctx, "tcp", address)
}

// connect asks an HTTP proxy for a tunnel. Reading the reply through a buffer loses no data of the tunnel, because a
// TLS server sends nothing before the client does.
func connect(conn net.Conn, user *url.Userinfo, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address,
		Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		request.Header.Set("Proxy-Authorization",
			"Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	//nolint:bodyclose // The body is the tunnel, which closing it would read to its end.
	reply, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, replyBytesMax)), request)
	if err != nil {
		return err
	}
	if reply.StatusCode != http.StatusOK {
		return fmt.Errorf("the proxy answered %.100q", reply.Status)
	}
	return nil
}
