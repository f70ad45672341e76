// Package conn accepts connections, terminates TLS and hands each connection to a gRPC or an HTTP server. It knows
// nothing of the API that those serve.
//
// A Port accepts from one listener and detects each connection's protocol (detect.go). A Set tracks the open
// connections of all ports, and a Budget bounds them.
//
// Without TLS, HTTP/2 is gRPC and everything else is HTTP/1.1, as in etcd. Under TLS, curl and Prometheus speak HTTP/2
// too, and ALPN does not always tell them from gRPC clients, so the content type of the first request chooses the
// server. A connection that sends no request within firstRequestTimeout goes to HTTP if it offered http/1.1, which
// gRPC clients do not, and otherwise to gRPC. If a request of the other kind follows, package demux adds the other
// server.
package conn
