//go:build compat

package badinput

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
)

// An undecodable message is refused by the RPC layer with one code, whatever the method.
func TestBadInput_UndecodableMessageIsInternal(t *testing.T) {
	t.Parallel()
	etcd := harness.Start(t, harness.Options{Kind: harness.Etcd})
	surviving(t, func(s *harness.Server) {
		got, want := s.Conn(t), etcd.Conn(t)
		for _, method := range unaryMethods {
			var reply []byte
			option := grpc.ForceCodecV2(rawCodec{})
			errGot := got.Invoke(harness.Context(t, limit), method, []byte{0x0a, 0xff}, &reply, option)
			errWant := want.Invoke(harness.Context(t, limit), method, []byte{0x0a, 0xff}, &reply, option)
			if status.Code(errGot) != status.Code(errWant) {
				t.Errorf("%s: troupe says %v, etcd %v", method, errGot, errWant)
			}
		}
	})
}

// rawCall makes one gRPC call over plain HTTP/2, which lets any header value through.
func rawCall(t *testing.T, s *harness.Server, method string, header map[string]string, body []byte) http.Header {
	t.Helper()
	transport := &http.Transport{Protocols: &http.Protocols{}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	frame := append([]byte{0}, binary.BigEndian.AppendUint32(nil, uint32(len(body)))...)
	request, err := http.NewRequestWithContext(harness.Context(t, limit), http.MethodPost, s.URL+method,
		bytes.NewReader(append(frame, body...)))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	request.Header.Set("TE", "trailers")
	for key, value := range header {
		request.Header.Set(key, value)
	}
	r, err := transport.RoundTrip(request)
	if err != nil {
		return http.Header{"Failed": []string{"the call"}}
	}
	defer r.Body.Close()
	_, _ = io.Copy(io.Discard, r.Body) // trailers come after the body; it may be cut off
	if r.Trailer.Get("Grpc-Status") != "" {
		return r.Trailer
	}
	return r.Header
}

func TestBadInput_BrokenMetadata(t *testing.T) {
	t.Parallel()
	etcd := harness.Start(t, harness.Options{Kind: harness.Etcd})
	body, err := proto.Marshal(&pb.RangeRequest{Key: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	surviving(t, func(s *harness.Server) {
		for _, header := range []map[string]string{
			{"client-api-version": "\xff\xfe"}, {"client-api-version": "3.7\x80"}, {"token": "\xff"},
			{"hasleader": "\xff"}, {"authorization": "Bearer \xff\xff"}, {"some-bin": "no base64!"},
			{"grpc-timeout": "soon"}, {"grpc-encoding": "nothing"}, {"client-api-version": ""},
		} {
			got := rawCall(t, s, "/etcdserverpb.KV/Range", header, body)
			want := rawCall(t, etcd, "/etcdserverpb.KV/Range", header, body)
			if want.Get("Grpc-Status") == "" && want.Get("Failed") == "" {
				t.Errorf("%q: the call has no outcome at all: %v", header, want)
			}
			for _, key := range []string{"Grpc-Status", "Grpc-Message", "Failed"} {
				if got.Get(key) != want.Get(key) {
					t.Errorf("%q: %s is %q, with etcd %q", header, key, got.Get(key), want.Get(key))
				}
			}
		}
	})
}
