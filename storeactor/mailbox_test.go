package storeactor

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/storetest"
)

// stalledStore is a store whose backend is held in a commit, so that its mailbox keeps all that the store sends.
type stalledStore struct {
	*Client
	t       *testing.T
	sys     *actors.System
	index   proto.Index
	release func()
}

// newStalledStore holds the first commit, or with diskFull the first one after a commit that found the disk full.
func newStalledStore(t *testing.T, credit int64, diskFull bool) *stalledStore {
	var restoredAlready, full atomic.Bool
	full.Store(diskFull)
	stalled, released := make(chan struct{}), make(chan struct{})
	stall := sync.OnceFunc(func() {
		close(stalled)
		<-released
	})
	file := modelfile.NewModelFile(modelfile.ModelOptions{AtStep: func(step modelfile.ModelStep) error {
		if step == modelfile.ModelBeforeWrite && restoredAlready.Load() {
			if full.Swap(false) {
				return ErrDiskFull
			}
			stall()
		}
		return nil
	}})
	restored, err := Restore(file, 0)
	storetest.NoError(t, err)
	restoredAlready.Store(true) // a start commits too
	clock := actorstest.NewManualClock()
	s := &stalledStore{t: t, release: sync.OnceFunc(func() { close(released) })}
	s.sys = actors.NewSystem(actors.Config{Name: "test", Clock: clock})
	s.Client, err = Spawn(s.sys, Config{
		File: file, Restored: restored, Log: storetest.ConfirmingLog{}, UnwrittenBytes: credit, CheckpointWrites: 1,
	})
	storetest.NoError(t, err)
	t.Cleanup(func() {
		s.release()
		storetest.NoError(t, s.Stop(storetest.TestContext(t)))
	})
	s.put(1)
	storetest.WaitUntil(t, "the backend is in a commit", func() bool {
		select {
		case <-stalled:
			return true
		default:
			clock.Advance(time.Second) // towards the retry
			return false
		}
	})
	return s
}

// put returns when the backend has been sent the write.
func (s *stalledStore) put(size int) {
	s.index++
	reply := actors.NewReply[*proto.Result]()
	storetest.NoError(s.t, s.Apply(&proto.Batch{
		Commands:   []proto.Command{{Index: s.index, Term: 1, Request: storetest.PutOf("k", size), Answer: reply}},
		Membership: &proto.Membership{},
	}))
	_, err := reply.Wait(storetest.TestContext(s.t))
	storetest.NoError(s.t, err)
}

func (s *stalledStore) backendLane() actors.LaneStats {
	for _, a := range s.sys.Snapshot() {
		if a.Name == "backend" {
			return a.Lanes[1]
		}
	}
	s.t.Fatal("there is no backend")
	return actors.LaneStats{}
}

func TestBackendMailbox_IsBoundedByTheCreditAndTakesWhatExceedsIt(t *testing.T) {
	const credit = 64 << 10
	for name, c := range map[string]struct {
		puts     []int
		diskFull bool
	}{
		"one batch above the credit":  {[]int{4 * credit}, false},
		"a large batch behind others": {[]int{credit / 4, credit / 4, 4 * credit}, false},
		"a full disk":                 {[]int{credit / 2, credit, 4 * credit, 1, credit}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStalledStore(t, credit, c.diskFull)
			for _, size := range c.puts {
				s.put(size)
			}
			hash := &backend.HashRequest{State: s.State(), Reply: actors.NewReply[HashResult]()}
			s.backend.Hash(hash)
			lane := s.backendLane()
			if lane.Bound.Bytes != credit || lane.Depth != len(c.puts)+1 || lane.Rejected > 0 ||
				lane.Bytes < credit/2 || lane.Fill() >= 1 {
				t.Errorf("%d messages with %d of %d bytes, %d refused", lane.Depth, lane.Bytes, lane.Bound.Bytes, lane.Rejected)
			}
			s.release()
			if _, err := hash.Reply.Wait(storetest.TestContext(t)); err != nil {
				t.Errorf("the hash behind the writes: %v", err)
			}
		})
	}
}
