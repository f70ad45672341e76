//go:build compat

package objectstore_test

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/s3test"
	"troupe/integration/harness"
)

func TestSeaweed(t *testing.T) {
	t.Parallel()
	server := s3test.StartSeaweed(t, harness.FreeAddress)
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
