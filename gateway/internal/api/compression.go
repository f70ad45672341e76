package api

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip" // clients may compress what they send, as with etcd
)

// uncompressed is a handler whose responses are not compressed. gRPC would compress those to a client that compresses
// its requests, as etcd does: for that it copies each response whole, which nothing bounds, and lists cost many times
// the CPU. A client that can compress reads plain messages, too.
func uncompressed(handle grpc.StreamHandler) grpc.StreamHandler {
	return func(server any, stream grpc.ServerStream) error {
		ctx := stream.Context()
		transport, known := grpc.ServerTransportStreamFromContext(ctx).(interface{ RecvCompress() string })
		if known && transport.RecvCompress() != "" {
			if err := grpc.SetSendCompressor(ctx, encoding.Identity); err != nil {
				return err
			}
		}
		return handle(server, stream)
	}
}
