package clustersim

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/watchactor"
)

var watchOrderSuite = suite{simulate: simulateWatchOrder, seeds: 30, coverage: []string{
	"events of two watches in order", "leader killed", "snapshot installed",
}}

func TestWatchOrder(t *testing.T) { watchOrderSuite.run(t) }

// simulateWatchOrder has streams with a watch for each register, while leaders fail and writers repeat.
func simulateWatchOrder(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x6f, bug)
	w.failovers = &failoverRun{oldTerms: map[proto.Term]bool{}}
	w.cfg.Election = 5 * w.cfg.Heartbeat
	w.cfg.PreVote = true
	w.learner.Role = proto.LearnerManual
	w.bootstrap(3)
	return w.play(func() {
		w.startInitialMembers()
		w.faulty = true
		for range 4 {
			w.spawn(nil, w.writeWithoutWaiting)
		}
		for range failuresPerRun {
			if p := w.anyProcess(); p.serving && !p.dead {
				w.spawn(p, p.watchInOrder)
			}
			w.sleep(w.upTo(3 * w.cfg.Election))
			w.failLeader(w.upTo(3 * w.cfg.Election))
			w.sleep(3 * w.cfg.Election)
		}
		w.heal()
		w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
		w.checkHistory()
	})
}

// watchInOrder follows one stream until its member installs a snapshot, after which watches read history.
func (p *process) watchInOrder() {
	w := p.w
	stream, err := p.troupe.Watch.Open(nil)
	if err != nil {
		return
	}
	defer stream.Close()
	ctx, cancel := context.WithCancel(context.Background())
	for slot := range registerCount {
		create := &pb.WatchCreateRequest{Key: keyOf(slot)}
		if slot > 0 { // each range has a group of its own
			create.RangeEnd = keyOf(slot + 1)
		}
		err = errors.Join(err, stream.Request(ctx, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: create}}))
	}
	cancel() // makes Next poll
	var last watchactor.Frame
	for installs := p.installs; err == nil && p.serving && w.faulty && p.installs == installs; {
		var f watchactor.Frame
		switch f, err = stream.Next(ctx, nil); {
		case errors.Is(err, context.Canceled):
			err = nil
			w.sleep(w.upTo(300 * time.Millisecond))
		case len(f.Events) > 0:
			p.checkOrder(&last, &f)
			last = f
		}
	}
}

func (p *process) checkOrder(previous, f *watchactor.Frame) {
	var response pb.WatchResponse
	p.w.decode(f.Events, &response)
	if first := response.Events[0].Kv.ModRevision; first < int64(previous.HeaderRevision) {
		p.w.fail(watchesInOrder, "%s sent revision %d to watch %d after %d to watch %d", p.Name, first, f.WatchID,
			previous.HeaderRevision, previous.WatchID)
	}
	if previous.Events != nil && previous.WatchID != f.WatchID {
		p.w.count["events of two watches in order"]++
	}
}
