// Package conn accepts connections, terminates TLS and hands each connection to a gRPC or an HTTP server. It knows
// nothing of the API that those serve.
//
// A Port accepts from one listener and detects each connection's protocol (detect.go). A Set tracks the open
// connections of all ports, and a Limit bounds those of one kind.
//
// Without TLS, HTTP/2 is gRPC and everything else is HTTP/1.1. Under TLS, curl and Prometheus speak HTTP/2 too, and
// ALPN does not always tell them from gRPC clients, so the content type of the first request decides. Routing whole
// connections lets gRPC keep grpc-go's own transport, which is faster than net/http's and reports when a response has
// been written. It has two limits on a port that serves both protocols:
//
//   - One HTTP/2 connection cannot carry both gRPC and other requests.
//   - An HTTP/2 connection that sends no request within firstRequestTimeout is routed by its ClientHello: to HTTP if
//     it offered http/1.1, which gRPC clients do not, and otherwise to gRPC.
package conn
