//go:build slow

package packing

import (
	"fmt"
	"io"
	"net/http"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// listInOneChunk reads as Perl's Net::Etcd does, which takes one chunk for the whole response.
func listInOneChunk(t *testing.T, s *harness.Server, _ transport) {
	client := s.Client(t)
	for _, b := range []struct{ txns, keys, bytes int }{{1, 7, 1000}, {2, 100, 200}, {1, 1, 40_000}, {3, 1, 1 << 20}} {
		t.Run(fmt.Sprint(b.bytes), func(t *testing.T) {
			burst(t, client, b.txns, b.keys, b.bytes)
			request := &pb.RangeRequest{Key: []byte(t.Name() + "/"), RangeEnd: []byte(t.Name() + "0")}
			c := post(t, s, method{path: "/v3/kv/range"}, request)
			var list pb.RangeResponse
			must(t, protojson.Unmarshal(c.chunk(), &list))
			if rest := c.chunk(); len(list.Kvs) != b.txns*b.keys || len(rest) > 0 {
				t.Fatalf("the first chunk has %d keys, and the second %d bytes", len(list.Kvs), len(rest))
			}
			expectReusable(t, c)
		})
	}
}

func expectReusable(t *testing.T, c *socket) {
	_, err := io.WriteString(c, "GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
	must(t, err)
	response, err := http.ReadResponse(c.from, nil)
	must(t, err)
	must(t, response.Body.Close())
	if response.StatusCode != http.StatusOK {
		t.Errorf("the next request gets %s", response.Status)
	}
}

func TestJSONList_IsOneChunk(t *testing.T) { onEach(t, []transport{chunks}, listInOneChunk) }

func TestJSONList_IsOneChunkUnderTLS(t *testing.T) {
	t.Parallel()
	listInOneChunk(t, harness.Start(t, harness.Options{CA: testpki.NewCA("packing")}), chunks)
}
