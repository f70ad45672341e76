package gateway

import (
	"context"
	"errors"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/raftactor"
)

type wrappingRaft struct{ *raftactor.Client }

func (wrappingRaft) Applying() bool { return true }

func (wrappingRaft) Propose(context.Context, *pb.InternalRaftRequest) (*proto.Result, error) {
	return nil, io.ErrClosedPipe
}

type compactingStore struct{ Store }

func (compactingStore) Compacting() <-chan struct{} { return make(chan struct{}) }

func TestCompat_EachOwnMethodIsUsed(t *testing.T) {
	raft := fullRaft(wrappingRaft{})
	if _, _, err := raft.ProposeTracked(t.Context(), nil, nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a write has passed by the wrapper's Propose: %v", err)
	}
	if !raft.Applying() || fullStore(compactingStore{}, raft).Compacting() == nil {
		t.Error("a default has replaced a method")
	}
}
