package watchactor

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

// followPrefixes opens a stream for each prefix. The hub sees them in this order.
func followPrefixes(t *testing.T, c *Client, step *actorstest.Stepper, prefixes ...string) (list []*follower) {
	t.Helper()
	for _, prefix := range prefixes {
		f := newFollower(t, c)
		f.watch(&etcdserverpb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "~")})
		list = append(list, f)
		readAll(step, list)
	}
	return list
}

func oneOwnGroup(cfg *Config, b *bounds) {
	cfg.Groups = 1
	b.group.Messages = 4
}

func TestSharedGroup_AFloodSendsOnlyItsOwnRangeToHistory(t *testing.T) {
	const flood = 100
	c, m, step := steppedRoom(t, oneOwnGroup)
	list := followPrefixes(t, c, step, "own", "flooded", "quiet", "idle")
	for i := range flood {
		ops := []op{put("flooded", "v")}
		if i%40 == 15 {
			ops = append(ops, put("quiet", "v"))
		}
		c.Publish(m.batch(ops))
	}
	step.Run(100_000)
	readAll(step, list[2:])
	if list[2].seen[0] != 3 || m.reads != 0 {
		t.Errorf("the quiet range got %d events, with %d reads of history", list[2].seen[0], m.reads)
	}
	readAll(step, list)
	if list[1].seen[0] != flood || m.reads == 0 {
		t.Errorf("the flooded range got %d events, with %d reads of history", list[1].seen[0], m.reads)
	}
}

func TestSharedGroup_GetsNoBatchOfOtherRanges(t *testing.T) {
	c, m, step := steppedRoom(t, oneOwnGroup)
	followPrefixes(t, c, step, "own", "idle")
	for range 100 {
		c.Publish(m.batch([]op{put("late", "v")}))
	}
	step.Run(100_000)
	if dropped := testutil.ToFloat64(c.metrics.crowded); dropped != 0 {
		t.Errorf("%v batches found a mailbox full", dropped)
	}
	late := newFollower(t, c)
	late.watch(&etcdserverpb.WatchCreateRequest{Key: []byte("l"), RangeEnd: []byte("m"), StartRevision: 2})
	readAll(step, []*follower{late})
	if late.seen[0] != 100 {
		t.Errorf("a range that joined later got %d of those events", late.seen[0])
	}
}

func TestSharedGroup_ItsRangesCanBeWatchedAfterItFailed(t *testing.T) {
	c, m, step := steppedRoom(t, oneOwnGroup)
	followPrefixes(t, c, step, "own", "a", "b")
	_ = c.groups[2].Tell(actors.Normal, nil)
	step.Run(1000)
	list := followPrefixes(t, c, step, "a")
	c.Publish(m.batch([]op{put("a", "v"), put("b", "v")}))
	readAll(step, list)
	if list[0].seen[0] != 1 {
		t.Errorf("%d events", list[0].seen[0])
	}
}

func TestSharedBacklog_BoundsAllRangesTogether(t *testing.T) {
	const bytes = 1 << 20
	backlog := sharedBacklog{bound: actors.Bound{Messages: 10, Bytes: bytes}}
	events := []proto.Event{{Key: []byte("k")}}
	events[0].KeyValue = make([]byte, bytes-events[0].Size())
	pinned := 0
	for i := range 100 {
		only := part{keys: Range{Key: "k", End: fmt.Sprint("l", i)}, events: events}
		queued, _ := backlog.add(&sharedBatch{parts: []part{only}, bytes: bytes})
		pinned += queued.bytes
	}
	if pinned != sharedMailboxesMax*bytes {
		t.Errorf("%d bytes are kept", pinned)
	}
}

func TestSharedGroup_AQuietRangeIsNotChargedForTheFloodInItsBatches(t *testing.T) {
	const batches = 100
	c, m, step := steppedRoom(t, func(cfg *Config, b *bounds) {
		cfg.Groups = 1
		b.group.Bytes = 64 << 10
	})
	list := followPrefixes(t, c, step, "own", "flooded", "quiet")
	for range batches {
		c.Publish(m.batch([]op{put("quiet", "v")}, []op{{"flooded", make([]byte, 16<<10)}}, []op{put("quiet", "w")}))
	}
	step.Run(100_000)
	if testutil.ToFloat64(c.metrics.crowded) == 0 {
		t.Fatal("the flood has not filled the mailbox")
	}
	if readAll(step, list[2:]); list[2].seen[0] != 2*batches || m.reads != 0 {
		t.Errorf("the quiet range got %d events, with %d reads of history", list[2].seen[0], m.reads)
	}
}
