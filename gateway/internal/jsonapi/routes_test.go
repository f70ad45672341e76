package jsonapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"google.golang.org/grpc"
)

// recorder is a gRPC connection that notes the last method called.
type recorder struct{ method string }

func (r *recorder) Invoke(_ context.Context, method string, _, _ any, _ ...grpc.CallOption) error {
	r.method = method
	return errClientGone
}

func (r *recorder) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (
	grpc.ClientStream, error) {
	return nil, r.Invoke(ctx, method, nil, nil)
}

func TestRoutes_MatchTheGeneratedGateway(t *testing.T) {
	ctx, mux, conn := t.Context(), runtime.NewServeMux(), new(recorder)
	for _, err := range []error{
		gw.RegisterKVHandlerClient(ctx, mux, pb.NewKVClient(conn)),
		gw.RegisterWatchHandlerClient(ctx, mux, pb.NewWatchClient(conn)),
		gw.RegisterLeaseHandlerClient(ctx, mux, pb.NewLeaseClient(conn)),
		gw.RegisterClusterHandlerClient(ctx, mux, pb.NewClusterClient(conn)),
		gw.RegisterMaintenanceHandlerClient(ctx, mux, pb.NewMaintenanceClient(conn)),
		gw.RegisterAuthHandlerClient(ctx, mux, pb.NewAuthClient(conn)),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	generated := 0
	for path, route := range newRoutes(nil) {
		if !strings.HasPrefix(route.method, "/etcdserverpb.") {
			continue
		}
		generated++
		conn.method = ""
		mux.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, path, nil))
		if conn.method != route.method || route.request == nil || route.response == nil {
			t.Errorf("%s: %+v, want %s", path, route, conn.method)
		}
	}
	if generated != 44 {
		t.Errorf("%d paths, want 44", generated)
	}
}
