//go:build compat

package debugpage

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/integration/harness"
)

func TestPages_ShowTheQueueForMemory(t *testing.T) {
	t.Parallel()
	b, m, ctx := findBrowser(t), startMemberWithBudget(t, 8<<20), harness.Context(t, 3*limit)
	conn, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(m.url, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	keys, client := strings.Split("abcdefghij", ""), m.client(t) // the watchers of one key would share its event
	for _, key := range keys {
		if _, err := client.Put(ctx, key, strings.Repeat("v", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range keys { // streams that are never read
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		if err == nil {
			err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: &pb.WatchCreateRequest{Key: []byte(key), StartRevision: 1}}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for page, want := range map[string]string{
		"/debug/actors":              `memory budget: .*, \d+ waiting`,
		"/debug/clients":             `memory budget: .*, \d+ waiting`,
		"/debug/clients?format=json": `"budget":.*"waiting":[1-9]`,
		"/debug/clients?format=html": `<strong>\d+ waiting`,
	} {
		harness.Eventually(t, limit, page+" shows the queue", func() error {
			if text := fetch(t, m.url+page); !regexp.MustCompile(want).MatchString(text) {
				return errors.New(text)
			}
			return nil
		})
	}
	if !regexp.MustCompile(`>Responses waiting for memory: \d+<`).MatchString(b.dom(t, m.url+"/debug/actors")) {
		t.Error("the script does not show the queue")
	}
}
