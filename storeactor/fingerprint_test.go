package storeactor

import (
	"context"
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/semaphore"

	"troupe/storeactor/internal/storetest"
)

func TestDigest_WalksOncePerRevisionAndEndsWithItsCaller(t *testing.T) {
	s := newStage(t)
	s.client.fingerprints.turn = semaphore.NewWeighted(1)
	for i := range 600 { // enough values for a rest
		put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Append(nil, i)}}
		storetest.NoError(t, s.client.Apply(s.batch(new(int), put)))
		s.run()
	}
	now := s.client.State().Revision
	sum, err := s.client.Digest(t.Context(), now)
	storetest.NoError(t, err)

	left := leavingContext{t.Context()}
	if again, err := s.client.Digest(left, now); again != sum || err != nil {
		t.Errorf("the same revision gives %x, %v, and gave %x", again, err, sum)
	}
	if _, err := s.client.Digest(left, now-1); !errors.Is(err, context.Canceled) {
		t.Errorf("a walk whose caller has left ends with %v", err)
	}
	if earlier, err := s.client.Digest(t.Context(), now-1); earlier == sum || err != nil {
		t.Errorf("the revision before gives %x, %v", earlier, err)
	}
}

// leavingContext gets a free turn, and fails at the first rest.
type leavingContext struct{ context.Context }

func (leavingContext) Err() error    { return context.Canceled }
func (leavingContext) Value(any) any { return nil }
