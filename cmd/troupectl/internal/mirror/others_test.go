package mirror

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"pgregory.net/rapid"
)

// The mirror and others write, while the watch lags, and loses events to compactions.
func TestHistoryTellsWhoHasWrittenEachKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		revision := int64(1)
		h := historyFrom(revision, nil)
		copied := map[string]*mvccpb.KeyValue{}
		foreign := map[string]bool{}
		var unseen []*mvccpb.Event
		put := func(t *rapid.T, byOthers bool) []byte {
			revision++
			key := rapid.StringMatching("[a-d]").Draw(t, "key")
			copied[key] = &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision}
			foreign[key] = byOthers
			unseen = append(unseen, &mvccpb.Event{Kv: copied[key]})
			return []byte(key)
		}
		deliver := func(r *pb.WatchResponse) { h.shared = h.shared || h.see(r) }
		t.Repeat(map[string]func(*rapid.T){
			"the mirror writes": func(t *rapid.T) {
				key := put(t, false)
				h.wrote(revision, []change{{key: key}})
			},
			"others write outside": func(*rapid.T) { revision++ },
			"others write inside":  func(t *rapid.T) { put(t, true) },
			"the watch delivers": func(t *rapid.T) {
				n := rapid.IntRange(min(1, len(unseen)), len(unseen)).Draw(t, "events")
				deliver(&pb.WatchResponse{Header: &pb.ResponseHeader{Revision: revision}, Events: unseen[:n]})
				unseen = unseen[n:]
			},
			"a compaction overtakes it": func(*rapid.T) {
				deliver(&pb.WatchResponse{CompactRevision: revision + 1})
				unseen = nil
			},
			"": func(t *rapid.T) {
				for key, pair := range copied {
					stops := h.undoes(change{key: pair.Key, expects: expectPresent}, pair) != ""
					recorded := pair.ModRevision > h.last || h.gaps.has(pair.ModRevision)
					provenWrongly := foreign[key] && h.proven.has(pair.ModRevision)
					if stops != foreign[key] || recorded != foreign[key] || provenWrongly {
						t.Fatalf("%v: stops %v, recorded %v, in %+v", pair, stops, recorded, h)
					}
				}
			},
		})
	})
}

func TestHistoryIsBoundedBesideABusyNeighbour(t *testing.T) {
	h := historyFrom(1, nil)
	for i := range int64(ownKeysMax + gapsMax) {
		h.wrote(3+2*i, []change{{key: fmt.Append(nil, i)}})
		if len(h.own) > ownKeysMax || len(h.gaps) > gapsMax {
			t.Fatalf("%d keys and %d gaps", len(h.own), len(h.gaps))
		}
	}
	first := &mvccpb.KeyValue{Key: []byte("0"), ModRevision: 3}
	if evidence := h.undoes(change{key: first.Key, expects: expectPresent}, first); evidence != "" {
		t.Error("of a forgotten put of the mirror:", evidence)
	}
	if stored := h.gaps.ends(storedGapsMax); !stored.has(2) || !stored.has(h.last-1) {
		t.Error("the oldest or the newest gap is missing:", stored)
	}
}
