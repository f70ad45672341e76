//go:build slow

package mirror

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

func TestMirror_StopsWhenTheSourceIsReplaced(t *testing.T) {
	harness.Slow(t)
	source, destination := twoStores(t)
	other := startStore(t, harness.Troupe)
	other.put(t, pairs{"a": "1"}) // as in the source, so that only the ID tells them apart, whichever call meets it first
	for range 5 {
		other.put(t, pairs{"a": "other"})
	}
	source.put(t, pairs{"a": "1"})
	l := newLink(t, source.Endpoint())
	p := startMirror(t, l.address, destination.URL)
	p.says(t, "compared")
	l.cut()
	l.connect(other.Endpoint())
	p.exits(t, 5, "cluster ID has changed")

	p = startMirror(t, source.URL, destination.URL)
	p.says(t, "compared")
	source.wipe(t)
	p.exits(t, 5, "revision has fallen from 2 to 1")
	destination.holds(t, pairs{"a": "1"})
}

func TestMirror_StopsWhenTheDestinationIsAnotherCluster(t *testing.T) {
	harness.Slow(t)
	source, destination := twoStores(t)
	other := startStore(t, harness.Troupe)
	own := pairs{"a/1": "own", "a/2": "own"}
	other.put(t, own)
	source.put(t, pairs{"a/1": "1"})
	l := newLink(t, destination.Endpoint())
	p := startMirror(t, source.URL, l.address, "--prefix=a/", "--prune")
	p.says(t, "compared")
	l.cut()
	l.connect(other.Endpoint())
	p.exits(t, 5, "destination: its cluster ID has changed")
	other.holds(t, own)
}

func TestMirror_WaitsOutOutagesWithoutLosingADeletion(t *testing.T) {
	harness.Slow(t)
	source, destination := twoStores(t)
	source.put(t, pairs{"a": "1", "b": "1"})
	from := newLink(t, source.Endpoint())
	to := newLink(t, destination.Endpoint())
	from.cut()
	p := startMirror(t, from.address, to.address)
	p.says(t, "waiting for the source")
	from.connect(source.Endpoint())
	p.says(t, "(?s)The source is back.*following")

	to.cut()
	source.put(t, pairs{"a": "2"})
	p.says(t, "waiting for the destination")
	source.do(t, clientv3.OpDelete("b"))
	to.connect(destination.Endpoint())
	destination.await(t, pairs{"a": "2"})

	from.cut()
	source.put(t, pairs{"a": "3"})
	_, err := source.client.Compact(t.Context(), source.put(t, pairs{"c": "1"}))
	must(t, err)
	from.connect(source.Endpoint())
	destination.await(t, pairs{"a": "3", "c": "1"})

	destination.wipe(t)
	p.says(t, "the destination was restored or replaced")
	destination.await(t, pairs{"a": "3", "c": "1"})
}

func TestMirror_KeepsAWriteFromLandingLateOrTwice(t *testing.T) {
	harness.Slow(t)
	source, destination := twoStores(t)
	destination.put(t, pairs{"foreign": "stays"})
	var d delayer
	p := startMirror(t, source.URL, d.front(t, destination.Conn(t)))
	p.says(t, "following")
	d.holdNext(t, func() { source.put(t, pairs{"changed": "old", "deleted": "old"}) })
	source.do(t, clientv3.OpPut("changed", "new"), clientv3.OpDelete("deleted"))
	want := pairs{"changed": "new", "foreign": "stays"}
	destination.await(t, want)
	d.land(t)
	destination.holds(t, want)

	d.loseNextResponse()
	source.put(t, pairs{"once": "1"})
	source.put(t, pairs{"last": "1"})
	destination.await(t, pairs{"changed": "new", "foreign": "stays", "once": "1", "last": "1"})
	if version := destination.get(t, "once").Kvs[0].Version; version != 1 || strings.Count(p.output(t), "compared") != 1 {
		t.Errorf("the key was written %d times, or the mirror has compared again", version)
	}
}

// stalledKV takes a transaction, and never answers.
type stalledKV struct {
	delayedKV
	got chan<- struct{}
}

func (k stalledKV) Txn(ctx context.Context, _ *pb.TxnRequest) (*pb.TxnResponse, error) {
	k.got <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestMirror_NamesAWriteThatIsUnansweredWhenItStops(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"k": "v"})
	got := make(chan struct{}, 10)
	listener := listen(t)
	server := grpc.NewServer()
	reads := delayedKV{delayer: &delayer{}, member: pb.NewKVClient(destination.Conn(t))}
	pb.RegisterKVServer(server, stalledKV{reads, got})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	p := startMirror(t, source.URL, listener.Addr().String(), "--once")
	select {
	case <-got:
	case <-time.After(waitTimeout):
		t.Fatal("no write has come")
	}
	must(t, p.Process.Signal(os.Interrupt))
	p.exits(t, 1, `got no answer.*keys: 1, the first "k"`)
}

func TestMirror_PrunesOnceAnEmptySourceHasAKeyAgain(t *testing.T) {
	harness.Slow(t)
	source, destination := twoStores(t)
	source.put(t, pairs{"jobs/done": "1"})
	l := newLink(t, source.Endpoint())
	p := startMirror(t, l.address, destination.URL, "--prefix=jobs/", "--prune")
	p.says(t, "following")
	l.cut()
	source.do(t, clientv3.OpDelete("jobs/done"))
	_, err := source.client.Compact(t.Context(), source.put(t, pairs{"other": "1"}))
	must(t, err)
	l.connect(source.Endpoint())
	p.says(t, "compared: 0 keys")
	destination.holds(t, pairs{"jobs/done": "1"})
	source.put(t, pairs{"jobs/next": "1"})
	destination.await(t, pairs{"jobs/next": "1"})
}
