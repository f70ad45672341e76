// Package jsonapi serves the gRPC services as JSON under /v3/, over HTTP and websockets.
//
// The package does not go through a gRPC client. It presents each HTTP request to the method's handler as a
// grpc.ServerStream with the request's context. Limits, metrics and logs therefore see the real client and its
// connection. Responses are not queued, so a client that does not read blocks the handler, as it does over gRPC.
//
// Routing errors, metadata and the format of errors come from the grpc-gateway runtime, which etcd uses too.
package jsonapi
