package clustersim

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/watchactor"
)

// watcher is a client that follows a range on one member, across its restarts.
type watcher struct {
	key, end []byte
	// from is the first revision that it has not seen.
	from int64
	// quiet is set if it asks for no progress notifications.
	quiet bool
}

// watch runs one watcher while the process serves. Now and then it resumes from the position of another member's
// watcher, which may be ahead of this member.
func (p *process) watch(i int) {
	for p.serving {
		if err := p.watchOnce(p.watchers[i]); p.damage != nil && errors.Is(err, watchactor.ErrStreamFailed) {
			return
		} else if err != nil {
			p.w.fail(watchComplete, "watch on %s: %v", p.Name, err)
			return
		}
		if p.w.faulty && p.w.oneIn(2) {
			p.watchers[i].from = p.w.anyProcess().watchers[i].from
		}
	}
}

func (p *process) watchesCaughtUp() bool {
	head := p.w.head()
	return !slices.ContainsFunc(p.watchers, func(v *watcher) bool {
		return v.from <= head.revision && (!v.quiet || len(head.eventsIn(v.key, v.end, v.from, head.revision)) > 0)
	})
}

func (p *process) watchOnce(v *watcher) error {
	w := p.w
	stream, err := p.troupe.Watch.Open(nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	ctx, cancel := context.WithCancel(context.Background())
	err = stream.Request(ctx, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: v.key, RangeEnd: v.end, StartRevision: v.from, ProgressNotify: !v.quiet},
	}})
	cancel() // makes Next poll
	if err != nil {
		return err
	}
	created := false
	for p.serving && (!w.faulty || !w.oneIn(200)) {
		f, err := stream.Next(ctx, nil)
		switch {
		case errors.Is(err, context.Canceled):
			w.sleep(w.upTo(300 * time.Millisecond))
		case err != nil:
			return err
		case f.Canceled:
			p.checkCancel(v, int64(f.CompactRevision))
			return nil
		case !f.Created:
			p.checkFrame(v, &f)
		case created:
			return errors.New("it was created twice")
		default:
			created = true
		}
	}
	return nil
}

func (p *process) checkCancel(v *watcher, compacted int64) {
	if compacted <= v.from || compacted > p.w.head().compacted {
		p.w.fail(watchComplete, "%s cancelled a watch from %d with compact revision %d", p.Name, v.from, compacted)
	}
	p.w.count["watch compacted"]++
	v.from = compacted
}

// checkFrame requires exactly the events up to the frame's last revision. A progress notification has none.
func (p *process) checkFrame(v *watcher, f *watchactor.Frame) {
	w, through := p.w, int64(f.HeaderRevision)
	var response pb.WatchResponse
	var got []event
	w.decode(f.Events, &response)
	for _, e := range response.Events {
		got, through = append(got, w.eventOf(e.Kv, e.Type == mvccpb.Event_DELETE)), e.Kv.ModRevision
	}
	want := w.head().eventsIn(v.key, v.end, v.from, through)
	if !slices.Equal(got, want) || through > int64(p.troupe.Store.State().Revision) {
		w.fail(watchComplete, "%s sent %v for revisions %d to %d, want %v", p.Name, got, v.from, through, want)
	}
	if w.count["watch event"] += len(got); len(got) == 0 {
		w.count["watch progress"]++
	}
	v.from = max(v.from, through+1)
}

func (w *world) eventOf(kv *mvccpb.KeyValue, deleted bool) event {
	if deleted != (kv.Version == 0) {
		w.fail(watchComplete, "the event for %v has the wrong type", kv)
	}
	return event{slotOf(kv.Key), recordOf(kv)}
}
