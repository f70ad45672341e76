// Package conn accepts connections, terminates TLS, and hands each connection to a gRPC server or an HTTP server. It is
// independent of the API that those servers provide.
//
// A Port accepts connections from one listener, and detects the protocol of each (detect.go). A Set tracks the open
// connections of all ports, and a Budget limits their number.
//
// Without TLS, HTTP/2 is treated as gRPC and everything else as HTTP/1.1, as in etcd.
//
// With TLS, curl and Prometheus speak HTTP/2 too, and ALPN does not always distinguish them from gRPC clients. So on a
// port that has both servers, the content type of the first request selects the server. If no request arrives within
// firstRequestTimeout, the connection goes to the HTTP server if the client offered http/1.1, which gRPC clients do
// not. Otherwise it goes to the gRPC server. If a request of the other kind arrives later, package demux attaches the
// other server to the same connection.
package conn
