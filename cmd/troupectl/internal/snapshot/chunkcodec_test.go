package snapshot

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
)

func TestChunkCodec_JoinsFramesAndLeavesEarlierChunksIntact(t *testing.T) {
	codec := newChunkCodec()
	var sent, received [][]byte
	for i, size := range []int{32 << 10, 32, 0, 100 << 10, 32 << 10} {
		blob := bytes.Repeat([]byte{byte(i + 1)}, size)
		var frames mem.BufferSlice
		for frame := range slices.Chunk([]byte(encode(&pb.SnapshotResponse{Blob: blob})), 16<<10) {
			frames = append(frames, mem.SliceBuffer(frame))
		}
		var chunk pb.SnapshotResponse
		must(t, codec.Unmarshal(frames, &chunk))
		sent, received = append(sent, blob), append(received, chunk.Blob)
	}
	if !slices.EqualFunc(sent, received, bytes.Equal) {
		t.Error("a chunk has changed")
	}
}
