//go:build slow

package files

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

// TestSnapshot_AbandonedDownloadsGiveTheirPlacesBack: more downloads than may be open at a time, each left in its
// middle without a word to the server but the end of the call; the next one is served.
func TestSnapshot_AbandonedDownloadsGiveTheirPlacesBack(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	writeHistory(t, s.Conn(t), 1)
	// A file of many windows keeps each download in its middle.
	w := writer{t: t, ctx: harness.Context(t, limit), conn: s.Conn(t)}
	w.put("large", strings.Repeat("v", 1<<20), 0)
	conn, err := grpc.NewClient("passthrough:///"+s.Endpoint(), grpc.WithTransportCredentials(s.Credentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := pb.NewMaintenanceClient(conn)
	for range 20 {
		// It may be refused while the places of those before are given back.
		harness.Eventually(t, limit, "a download begins", func() error {
			ctx, leave := context.WithTimeout(t.Context(), limit)
			defer leave()
			stream, err := client.Snapshot(ctx, &pb.SnapshotRequest{})
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		})
	}
	harness.Eventually(t, limit, "a snapshot is served", func() error {
		stream, err := client.Snapshot(harness.Context(t, limit), &pb.SnapshotRequest{})
		if err != nil {
			return err
		}
		for err == nil {
			_, err = stream.Recv()
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	entries, err := os.ReadDir(filepath.Join(s.Dir, "member", "snap"))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".snap" && e.Name() != "db" {
			t.Errorf("left in the directory: %s", e.Name())
		}
	}
}
