package kv

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

// pastCluster serves a history that has ended. Its clock counts minutes.
type pastCluster struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedMaintenanceServer

	// events has revision 2 at index 0, and writtenAt has their times.
	events    []*mvccpb.Event
	writtenAt []int64
	compacted int64
	now       int64
	notes     []timeNote
}

// timeNote says that a revision was the current one from one time to another.
type timeNote struct{ revision, from, to int64 }

const minutesPerDay = 24 * 60

func (c *pastCluster) revision() int64 { return int64(len(c.events)) + 1 }

func (c *pastCluster) header() *pb.ResponseHeader { return &pb.ResponseHeader{Revision: c.revision()} }

// wait lets time pass, in which the member notes its revision and forgets the notes that are a day old.
func (c *pastCluster) wait(minutes int64) {
	c.notes = append(c.notes, timeNote{c.revision(), c.now, c.now + minutes})
	c.now += minutes
	c.notes = slices.DeleteFunc(c.notes, func(n timeNote) bool { return n.to < c.now-minutesPerDay })
}

func drawPast(random *rand.Rand) *pastCluster {
	c := &pastCluster{}
	for range 25 {
		pair := &mvccpb.KeyValue{Key: fmt.Append(nil, "k", random.IntN(8)), ModRevision: c.revision() + 1}
		switch step := random.IntN(12); step {
		case 0: // a restart of the only member
			c.notes = nil
		case 1:
			c.compacted = max(c.compacted, 1+random.Int64N(c.revision()))
		case 2:
			c.wait(random.Int64N(2 * minutesPerDay))
		case 3:
			c.write(&mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: pair})
		default:
			pair.Version = 1
			c.write(&mvccpb.Event{Kv: pair})
		}
		c.wait(1 + random.Int64N(30))
	}
	return c
}

func (c *pastCluster) write(event *mvccpb.Event) {
	c.events = append(c.events, event)
	c.writtenAt = append(c.writtenAt, c.now)
}

func (c *pastCluster) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: c.header(), Leader: 1}, nil
}

// Range returns all keys.
func (c *pastCluster) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	last := map[string]*mvccpb.Event{}
	for _, event := range c.events {
		if r.Revision == 0 || event.Kv.ModRevision <= r.Revision {
			last[string(event.Kv.Key)] = event
		}
	}
	response := &pb.RangeResponse{Header: c.header()}
	for _, key := range slices.Sorted(maps.Keys(last)) {
		if last[key].Type == mvccpb.Event_PUT {
			response.Kvs = append(response.Kvs, last[key].Kv)
		}
	}
	return response, nil
}

func (c *pastCluster) Watch(stream pb.Watch_WatchServer) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	first := request.GetCreateRequest().GetStartRevision()
	if first < c.compacted {
		return stream.Send(&pb.WatchResponse{Header: c.header(), Canceled: true, CompactRevision: c.compacted})
	}
	return stream.Send(&pb.WatchResponse{Header: c.header(), Events: c.events[max(first-2, 0):]})
}

// serveTimes answers the only other call that history makes.
func (c *pastCluster) serveTimes(_ any, stream grpc.ServerStream) error {
	response := &proto.RevisionTimesResponse{ClusterId: 1}
	age := func(at int64) int64 { return (c.now - at) * time.Minute.Milliseconds() }
	for _, n := range c.notes {
		response.Notes = append(response.Notes,
			&proto.RevisionNote{Revision: n.revision, MinAgeMs: age(n.from), NextMaxAgeMs: age(n.to)})
	}
	if err := stream.RecvMsg(&proto.RevisionTimesRequest{}); err != nil {
		return err
	}
	return stream.SendMsg(response)
}

func (c *pastCluster) listen(t *testing.T) (endpoint string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(c.serveTimes))
	pb.RegisterKVServer(server, c)
	pb.RegisterWatchServer(server, c)
	pb.RegisterMaintenanceServer(server, c)
	healthpb.RegisterHealthServer(server, health.NewServer())
	go func() { _ = server.Serve(listener) }() // it ends with Stop
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// listedChanges runs history on all keys.
func listedChanges(t *testing.T, endpoint, flags string) (listed []change) {
	t.Helper()
	var out, remarks strings.Builder
	root := &cobra.Command{}
	root.SetOut(&out)
	root.SetErr(&remarks)
	root.AddCommand(History(cli.New(root)))
	root.SetArgs(strings.Fields("history k --prefix -w json --dial-timeout=1m --command-timeout=1m --endpoints=" +
		endpoint + " " + flags))
	if err := root.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		var c change
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			t.Fatal(err)
		}
		listed = append(listed, c)
	}
	return listed
}

// The console's Changes shares Table.Since and Summarize with --summary.
func TestHistory_ALongerPeriodListsASupersetOfTheKeys(t *testing.T) {
	for seed := range uint64(40) {
		for _, form := range []string{"--summary", "--keys-only"} {
			t.Run(fmt.Sprint(seed, form), func(t *testing.T) {
				checkPeriods(t, drawPast(rand.New(rand.NewPCG(seed, 1))), form)
			})
		}
	}
}

func checkPeriods(t *testing.T, c *pastCluster, form string) {
	endpoint := c.listen(t)
	all := listedChanges(t, endpoint, form)
	var shorter []change
	expectKeys := func(period string, listed, wanted []change) {
		for _, want := range wanted {
			if !slices.ContainsFunc(listed, func(l change) bool { return slices.Equal(l.Key, want.Key) }) {
				t.Fatalf("%s lacks %s of revision %d", period, want.Key, want.Revision)
			}
		}
	}
	for _, minutes := range []int64{10, 60, 6 * 60, minutesPerDay, 3 * minutesPerDay, 100 * minutesPerDay} {
		period := fmt.Sprint("--since=", minutes, "m")
		listed := listedChanges(t, endpoint, form+" "+period)
		expectKeys(period, listed, shorter)
		// A slow call widens the bounds of a time, so the minute at the period's start may count either way.
		isOlder := func(l change) bool { return c.now-c.writtenAt[l.Revision-2] >= minutes-1 }
		expectKeys(period, listed, slices.DeleteFunc(slices.Clone(all), isOlder))
		for _, l := range listed {
			if hasTime := l.Revision > c.notes[0].revision; l.TimeUnknown == hasTime {
				t.Fatalf("%s: revision %d has time_unknown %t", period, l.Revision, l.TimeUnknown)
			}
		}
		shorter = listed
	}
	expectKeys("the whole history", all, shorter)
}
