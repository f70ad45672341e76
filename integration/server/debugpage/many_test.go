//go:build slow

package debugpage

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// TestPage_ThousandsOfStreamsAreOneBox: what is shown does not grow with the number of clients, and neither does the
// number of metrics.
func TestPage_ThousandsOfStreamsAreOneBox(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no actors")
	s := harness.Start(t, harness.Options{})
	const connections, each = 10, 200
	ctx := harness.Context(t, 3*limit)
	series := 0 // with one stream: a kind of actor has series from its first instance on
	for i := range connections {
		watches := pb.NewWatchClient(s.Conn(t))
		for j := range each {
			stream, err := watches.Watch(ctx)
			if err != nil {
				t.Fatal(err)
			}
			request := &pb.WatchCreateRequest{Key: fmt.Appendf(nil, "key-%d-%d", i, j)}
			if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: request}}); err != nil {
				t.Fatal(err)
			}
			if i+j == 0 {
				succeeds(stream.Recv())(t)
				series = strings.Count(fetch(t, s.URL+"/metrics"), "\ntroupe_actor_")
			}
		}
	}
	page := s.URL + "/debug/actors?format=json"
	var text string
	harness.Eventually(t, limit, "all streams are there", func() error {
		text = fetch(t, page)
		var v struct {
			Kinds []struct {
				Kind   string
				Actors int
			}
			Actors []struct{ Kind string }
		}
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			return err
		}
		shown := 0
		for _, a := range v.Actors {
			if a.Kind == "watch/stream" {
				shown++
			}
		}
		for _, k := range v.Kinds {
			if k.Kind == "watch/stream" && k.Actors == connections*each && shown == 8 {
				return nil
			}
		}
		return fmt.Errorf("%d of them shown in %+v", shown, v.Kinds)
	})
	if len(text) > 64<<10 {
		t.Errorf("the picture has %d bytes", len(text))
	}
	// The gateway registers a stream after its actor has started.
	harness.Eventually(t, limit, "the page of clients counts all streams", func() error {
		clients := fetch(t, s.URL+"/debug/clients?format=json")
		if listed := strings.Count(clients, `"stream":`); !strings.Contains(clients, `"open":2000`) || listed != 200 {
			return fmt.Errorf("%d streams are listed in %.300s", listed, clients)
		}
		return nil
	})
	if more := strings.Count(fetch(t, s.URL+"/metrics"), "\ntroupe_actor_"); series == 0 || more > series+100 {
		t.Errorf("%d series of actors, with one stream %d", more, series)
	}
}
