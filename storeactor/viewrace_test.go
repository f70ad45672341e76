package storeactor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/storetest"
)

// pairsWritten is how many keys every txn of the race writes with one value: a reader must see all of one txn.
const pairsWritten = 20

func pairTxn(i int) *pb.InternalRaftRequest {
	x := &pb.TxnRequest{}
	for k := range pairsWritten {
		x.Success = append(x.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{
			Key: fmt.Appendf(nil, "pair/%02d", k), Value: fmt.Appendf(nil, "%0200d", i),
		}}})
	}
	return &pb.InternalRaftRequest{Txn: x}
}

// TestViews_ReadWhileTheStoreWrites: views, waiters, events and lease lists are read by many goroutines while the
// store executes, publishes, compacts, evicts and checkpoints as fast as it can, on both files. Every view is a state
// of its own: a txn is seen altogether or not at all, revisions do not go back, and a view stays what it is.
func TestViews_ReadWhileTheStoreWrites(t *testing.T) {
	for name, open := range map[string]func() File{
		"model": func() File { return modelfile.NewModelFile(modelfile.ModelOptions{}) },
		"bbolt": func() File { return storetest.OpenTestFile(t, boltfile.Options{}) },
	} {
		t.Run(name, func(t *testing.T) { raceViews(t, open()) })
	}
}

func raceViews(t *testing.T, file File) {
	restored, err := Restore(file, pairsWritten*250/2) // half of it has to be read from the file
	if err != nil {
		t.Fatal(err)
	}
	sys := actors.NewSystem(actors.Config{Name: t.Name()})
	c, err := Spawn(sys, Config{
		File: file, Restored: restored, Log: storetest.ConfirmingLog{}, QuotaBytes: -1, Logger: zerolog.Nop(),
		CheckpointInterval: time.Millisecond, CheckpointWrites: 50, CompactionBatch: 100, CompactionPause: time.Microsecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	var readers sync.WaitGroup
	var stop atomic.Bool
	for range 3 {
		readers.Go(func() { readPairs(t, c, &stop) })
	}
	const writes = 1500
	for i := 1; i <= writes; i++ {
		request := pairTxn(i)
		if i%50 == 0 {
			request = storetest.CompactAt(c.State().Revision)
		}
		b := &proto.Batch{Commands: []proto.Command{{Index: proto.Index(i), Term: 1, Request: request}}, Bytes: 4000}
		if err := c.Apply(b); err != nil {
			t.Errorf("batch %d was refused: %v", i, err)
			break
		}
		if i%20 == 0 {
			if err := c.WaitApplied(storetest.TestContext(t), proto.Index(i)); err != nil {
				t.Error(err)
				break
			}
		}
	}
	stop.Store(true)
	readers.Wait()
	if err := c.Stop(storetest.TestContext(t)); err != nil {
		t.Error(err)
	}
	if n := file.OpenViews(); n > 1 {
		t.Errorf("%d handles are open", n)
	}
	if err := file.Close(); err != nil {
		t.Error(err)
	}
	again := c.State()
	if again.Applied != writes || again.Unwritten != 0 && again.Sizes.Total == 0 {
		t.Errorf("applied %d", again.Applied)
	}
}

func readPairs(t *testing.T, c *Client, stop *atomic.Bool) {
	last := proto.Revision(0)
	for !stop.Load() {
		v := c.View()
		if v.State().Revision < last {
			t.Errorf("revision %d after %d", v.State().Revision, last)
		}
		last = v.State().Revision
		first := readPair(t, v, 0)
		again := readPair(t, v, 0)
		if first != again {
			t.Errorf("one view shows %q and then %q", first, again)
		}
		if at := last - 1; at >= v.State().Compacted && at > 1 {
			readPair(t, v, at)
		}
		from := max(last-3, v.State().Compacted)
		events, _, err := v.Events(NewKeyRange([]byte("pair/"), []byte("pair0")), from, last, 1<<20)
		if err != nil {
			t.Error(err)
		}
		for i := 1; i < len(events); i++ {
			if !events[i-1].Version.Less(events[i].Version) {
				t.Errorf("event %v after %v", events[i].Version, events[i-1].Version)
			}
		}
		v.Release()
	}
}

// readPair reads all keys and gives the value that all of them must have.
func readPair(t *testing.T, v *View, at proto.Revision) string {
	result, err := v.Range(&pb.RangeRequest{Key: []byte("pair/"), RangeEnd: []byte("pair0"), Revision: int64(at)})
	if err != nil {
		t.Error(err)
		return ""
	}
	answer := &pb.RangeResponse{}
	storetest.Decode(t, result, answer)
	for _, kv := range answer.Kvs {
		if string(kv.Value) != string(answer.Kvs[0].Value) || len(answer.Kvs) != pairsWritten {
			t.Errorf("%d keys, %q beside %q", len(answer.Kvs), kv.Value, answer.Kvs[0].Value)
		}
	}
	if len(answer.Kvs) == 0 {
		return ""
	}
	return string(answer.Kvs[0].Value)
}

// TestClientRange_BeginsAgainAfterACutOff: a reader whose handle was taken away waits for the next state and answers
// from that; the store itself goes on with a new handle at once.
func TestClientRange_BeginsAgainAfterACutOff(t *testing.T) {
	s := newStage(t, func(cfg *Config) {
		cfg.Restored.View.Release()
		restored, err := Restore(cfg.File, 1) // no cache: reads go to the file
		storetest.NoError(t, err)
		cfg.Restored = restored
	})
	answered := 0
	s.apply(s.batch(&answered, storetest.PutOf("a", 3)))
	s.run()
	w := s.backend.writes[0]
	storetest.NoError(t, dbfile.Commit(s.file.Begin, slices.Collect(mvcc.Records(w.Batch))...))
	s.checkpoint(w.Index, w.Revision)
	s.run()
	s.file.CutOff()
	q := &pb.RangeRequest{Key: []byte("a")}
	if _, err := s.client.View().Range(q); !errors.Is(err, ErrViewCutOff) {
		t.Fatalf("got %v", err)
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := s.client.Range(ended, q); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v", err)
	}
	again := &pb.PutRequest{Key: []byte("a"), IgnoreValue: true, PrevKv: true}
	s.apply(s.batch(&answered, &pb.InternalRaftRequest{Put: again}))
	s.run()
	if answered != 2 {
		t.Fatal("the store did not get past the handle that was cut off")
	}
	if result, err := s.client.Range(storetest.TestContext(t), q); err != nil || result.Body.Len() == 0 {
		t.Fatal(result, err)
	}
}
