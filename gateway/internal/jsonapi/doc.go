// Package jsonapi serves the gRPC services as JSON under /v3/, over HTTP and websockets.
//
// There is no gRPC client in between: an HTTP request is presented to the method's handler as a grpc.ServerStream, with
// the request's context. Limits, metrics and logs therefore see the real client and its connection. No response is
// buffered, so a client that does not read blocks the handler, as it does over gRPC.
//
// Routing errors, metadata and the format of errors come from the grpc-gateway runtime, which etcd uses too.
package jsonapi
