//go:build slow

package rpc

import (
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The readers decide whether a watch is complete from the encoded response alone.
func TestWatchResponse_ReadsWhatTheReadersNeed(t *testing.T) {
	response := &pb.WatchResponse{
		Header: &pb.ResponseHeader{Revision: 9}, WatchId: 7, Canceled: true, CompactRevision: 3,
		Events: []*mvccpb.Event{
			{
				Kv:     &mvccpb.KeyValue{Key: []byte("a"), ModRevision: 4, Value: []byte("v")},
				PrevKv: &mvccpb.KeyValue{ModRevision: 1},
			},
			{Kv: &mvccpb.KeyValue{Key: []byte("a"), ModRevision: 6}},
		},
	}
	data, err := RawCodec{}.Marshal(response)
	if err != nil {
		t.Fatal(err)
	}
	var a WatchAnswer
	if err := (RawCodec{}).Unmarshal(data, &a); err != nil {
		t.Fatal(err)
	}
	want := WatchAnswer{watchID: 7, Canceled: true, compactRevision: 3, events: 2, first: 4, Last: 6, ordered: true}
	if a != want {
		t.Errorf("read %+v, want %+v", a, want)
	}
	var p progress
	if !p.take(a, 5) || !p.cancelled || p.disorder {
		t.Errorf("a cancelled watch has not come to its end: %+v", p)
	}
	if p.take(a, 5) || !p.disorder {
		t.Errorf("events that come twice were not noticed: %+v", p)
	}
}

// replay returns a receive function that yields the messages and then io.EOF.
func replay(messages []WatchAnswer) func() (WatchAnswer, error) {
	return func() (next WatchAnswer, err error) {
		if len(messages) == 0 {
			return next, io.EOF
		}
		next, messages = messages[0], messages[1:]
		return next, nil
	}
}

func TestReceiveAll_AcceptsOnlyCompleteSequences(t *testing.T) {
	events := func(id, first, last int64, n int) WatchAnswer {
		return WatchAnswer{watchID: id, first: first, Last: last, events: n, ordered: true}
	}
	for name, second := range map[string][]WatchAnswer{
		"complete":      {{watchID: 1, Created: true}, events(1, 5, 5, 1), events(1, 6, 7, 2)},
		"gap between":   {events(1, 5, 5, 1), events(1, 7, 7, 1)},
		"gap within":    {events(1, 5, 7, 2)},
		"duplicate":     {events(1, 5, 6, 2), events(1, 6, 7, 2)},
		"canceled":      {{watchID: 1, Canceled: true}, events(1, 5, 7, 3)},
		"ended early":   {events(1, 5, 6, 2)},
		"another watch": {events(0, 5, 7, 3)},
	} {
		err := ReceiveAll(replay(append([]WatchAnswer{events(0, 5, 7, 3)}, second...)), 2, 5, 7)
		if (err == nil) != (name == "complete") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
