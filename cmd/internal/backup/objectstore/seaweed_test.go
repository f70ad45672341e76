//go:build compat

package objectstore_test

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/s3test"
)

// freeAddresses returns a source of distinct loopback addresses that nobody listens on. Their ports lie below those of
// outgoing connections and of the integration tests, which could take one before the server listens on it.
func freeAddresses() func(testing.TB) string {
	const first, blocks, blockPorts = 10_000, 500, 16
	port := first + os.Getpid()%blocks*blockPorts // two test processes start apart
	return func(t testing.TB) string {
		t.Helper()
		for range 100 {
			port++
			address := fmt.Sprintf("127.0.0.1:%d", port)
			if listener, err := net.Listen("tcp", address); err == nil && listener.Close() == nil {
				return address
			}
		}
		t.Fatal("no free port")
		return ""
	}
}

func TestSeaweed(t *testing.T) {
	t.Parallel()
	server := s3test.StartSeaweed(t, freeAddresses())
	// One race is enough: each loser waits a second for the server's lock.
	conform(t, func(t *testing.T) objectstore.Store { return open(t, server.URL(t.Name())) }, 1)

	t.Run("two pages", func(t *testing.T) {
		s := open(t, server.URL("pages"))
		var writers errgroup.Group
		writers.SetLimit(4)
		var want []string
		for i := range 1010 {
			want = append(want, fmt.Sprintf("%04d:0", i))
			writers.Go(func() error { return s.Create(t.Context(), fmt.Sprintf("log/%04d", i), nil) })
		}
		must(t, writers.Wait())
		wantList(t, s, "log", strings.Join(want, " "))
	})
	t.Run("wrong secret", func(t *testing.T) {
		s := openWith(t, server.URL(""), writeFile(t, keyLines(s3test.AccessKey, "wrong-secret")))
		wantFailures(t, s, "403 SignatureDoesNotMatch")
	})
	t.Run("missing bucket", func(t *testing.T) {
		s := open(t, strings.Replace(server.URL(""), s3test.BucketName, "absent", 1))
		_, err := s.Read(t.Context(), "a/1", 10)
		wantFailure(t, err, "NoSuchBucket")
		_, err = list(t, s, "")
		wantFailure(t, err, "NoSuchBucket")
	})
}
