package clustersim

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/watchactor"
)

// watch follows all keys while the process serves. Now and then it resumes from the position of another member's
// client, which may be ahead of this member.
func (p *process) watch() {
	for p.serving {
		if err := p.watchOnce(); err != nil {
			p.w.fail(watchComplete, "watch on %s: %v", p.Name, err)
			return
		}
		if p.w.faulty && p.w.oneIn(2) {
			p.watchFrom = p.w.anyProcess().watchFrom
		}
	}
}

func (p *process) watchOnce() error {
	w := p.w
	stream, err := p.troupe.Watch.Open(nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	ctx, cancel := context.WithCancel(context.Background())
	err = stream.Request(ctx, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{
			Key: keyOf(0), RangeEnd: keyOf(lockSlot + 1), StartRevision: p.watchFrom, ProgressNotify: true,
		},
	}})
	cancel() // makes Next poll
	if err != nil {
		return err
	}
	for p.serving && (!w.faulty || !w.oneIn(200)) {
		switch f, err := stream.Next(ctx); {
		case errors.Is(err, context.Canceled):
			w.sleep(w.upTo(300 * time.Millisecond))
		case err != nil:
			return err
		case f.Canceled:
			p.checkCancel(int64(f.CompactRevision))
			return nil
		case !f.Created:
			p.checkFrame(&f)
		}
	}
	return nil
}

func (p *process) checkCancel(compacted int64) {
	if compacted <= p.watchFrom || compacted > p.w.head().compacted {
		p.w.fail(watchComplete, "%s cancelled a watch from %d with compact revision %d", p.Name, p.watchFrom, compacted)
	}
	p.w.count["watch compacted"]++
	p.watchFrom = compacted
}

// checkFrame requires exactly the events up to the frame's last revision. A progress notification has none.
func (p *process) checkFrame(f *watchactor.Frame) {
	w, through := p.w, int64(f.HeaderRevision)
	var response pb.WatchResponse
	var got, want []event
	w.decode(f.Events, &response)
	for _, e := range response.Events {
		got, through = append(got, event{slotOf(e.Kv.Key), recordOf(e.Kv)}), e.Kv.ModRevision
	}
	for _, e := range w.head().events {
		if p.watchFrom <= e.modified && e.modified <= through {
			want = append(want, e)
		}
	}
	if !slices.Equal(got, want) || through > w.head().revision {
		w.fail(watchComplete, "%s sent %v for revisions %d to %d, want %v", p.Name, got, p.watchFrom, through, want)
	}
	if w.count["watch event"] += len(got); len(got) == 0 {
		w.count["watch progress"]++
	}
	p.watchFrom = max(p.watchFrom, through+1)
}
