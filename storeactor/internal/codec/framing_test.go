package codec

import (
	"bytes"
	"math"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"
)

type oneValue []byte

func (v oneValue) size() int           { return sizeBytesField(len(v)) }
func (v oneValue) write(w *bodyWriter) { w.field(0x12, v) }

// spy is a message that notes how many pooled pieces it has taken.
type spy struct {
	oneValue
	chunks *int
}

func (s spy) write(w *bodyWriter) {
	s.oneValue.write(w)
	*s.chunks = len(w.chunks)
}

func TestNewResult_TakesNoPooledPieceForOneLargeValue(t *testing.T) {
	var chunks int
	result := NewResult(1, spy{make(oneValue, 1<<20), &chunks})
	defer result.Body.Release()
	if chunks != 0 || len(result.Body.Pieces) != 2 {
		t.Errorf("%d pooled pieces, and %d in all", chunks, len(result.Body.Pieces))
	}
}

func TestNewResult_RefersToTheOnlyValueOfARange(t *testing.T) {
	for _, size := range []int{1, getReferenceBytes, 1 << 10, 3 << 20} {
		for _, count := range []int64{0, 1, math.MaxInt64} {
			kv := &mvccpb.KeyValue{Key: []byte("key"), Value: make([]byte, size)}
			encoded, _ := protobuf.Marshal(kv)
			want, _ := protobuf.Marshal(&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{kv}, More: count > 1, Count: count})
			found := RangeResult{More: count > 1, Count: count}
			found.Add(encoded)
			pieces := NewResult(1, &found).Body.Pieces
			if !bytes.Equal(slices.Concat(pieces...), want) {
				t.Errorf("%d bytes and a count of %d: not the official encoding", size, count)
			}
			referred := slices.ContainsFunc(pieces, func(p []byte) bool { return &p[0] == &encoded[0] })
			if size >= getReferenceBytes && count > 0 && !referred {
				t.Errorf("%d bytes were copied", size)
			}
		}
	}
}
