//go:build slow

package promises

import (
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/health/grpc_health_v1" // registers its service descriptor
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"troupe/integration/harness"
	_ "troupe/proto" // registers the descriptor of Introspect
)

// The daemon has no reflection service, so the test calls every method that it knows of. The request does not
// decode, so that no call blocks or changes anything.
func TestMethods_AreStillServed(t *testing.T) {
	t.Parallel()
	conn, ctx := start(t).Conn(t), harness.Context(t, waitTimeout)
	truncated := &emptypb.Empty{}
	truncated.ProtoReflect().SetUnknown([]byte{0xff})
	var found []string
	for _, method := range knownMethods() {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
		must(t, err)
		must(t, stream.SendMsg(truncated))
		switch err := stream.RecvMsg(&emptypb.Empty{}); status.Code(err) {
		case codes.Unimplemented:
		case codes.Internal:
			found = append(found, method)
		default:
			t.Errorf("%s: got %v, want a decoding error or an unknown method", method, err)
		}
	}
	must(t, compare(t, "methods.txt", found))
}

func knownMethods() []string {
	// Package proto has no descriptors under these names.
	methods := []string{"/v3lockpb.Lock/Lock", "/v3lockpb.Lock/Unlock"}
	for _, name := range []string{"Campaign", "Proclaim", "Leader", "Observe", "Resign"} {
		methods = append(methods, "/v3electionpb.Election/"+name)
	}
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				methods = append(methods, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name()))
			}
		}
	}
	return methods
}
