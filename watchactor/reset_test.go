package watchactor

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// install moves the store ahead without telling the hub, as a snapshot does. Clients and actors go on before Reset.
func (w *world) install() {
	for len(w.untold) > 0 {
		w.tellHub()
	}
	for range w.random.IntN(6) {
		w.write()
	}
	if w.random.IntN(3) == 0 {
		w.compact()
	}
	w.untold, w.model.race = nil, nil // the store does nothing else until Reset
	w.askProgress(w.pick())
	w.create(w.pick())
	for range w.random.IntN(40) {
		w.step.Step()
	}
	w.client.Reset(w.model.revision)
	w.model.race = w.race
}

// etcd-io/etcd#15271, #8411: the clients check every event, progress notification and cancellation against the model.
func TestReset_WatchesSeeEveryEventOnce(t *testing.T) {
	for i := range uint64(scaled(*runsFlag)) {
		seed := *seedFlag + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			w.open()
			w.open()
			for range 150 {
				if w.act(); w.random.IntN(8) == 0 {
					w.install()
				}
				for range w.random.IntN(20) {
					w.step.Step()
					w.pick().read()
				}
			}
			w.finish()
		})
	}
}

// A snapshot takes the store from revision 1 to 4, and the client asks for progress before the hub hears of it.
func TestReset_WhatAWatchReceives(t *testing.T) {
	for name, c := range map[string]struct {
		start           int64
		compacted, idle bool
		want            []string
	}{
		"current":             {want: []string{"2", "3", "4", "progress 4", "5", "6"}},
		"compacted":           {compacted: true, want: []string{"compacted 4"}},
		"start in the jump":   {start: 4, compacted: true, want: []string{"4", "progress 4", "5", "6"}},
		"start in the future": {start: 6, compacted: true, want: []string{"6"}}, // etcd-io/etcd#20221
		"idle hub":            {start: 3, idle: true, want: []string{"3", "4", "progress 4", "5", "6"}},
	} {
		client, m, step := steppedRoom(t, nil)
		s := mustOpen(t, client)
		var got []string
		read := func() {
			for range 20 {
				step.Run(10_000)
				if f, found, _ := s.poll(); found {
					got = append(got, summarize(&f)...)
				}
			}
		}
		request := func(r *etcdserverpb.WatchRequest) {
			if err := s.tryRequest(r); err != nil {
				t.Fatal(err)
			}
			read()
		}
		create := createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: c.start})
		write := []op{put("k", "v")}
		client.Publish(m.batch()) // the hub finds that nobody watches
		read()
		if !c.idle {
			request(create)
		}
		if m.batch(write, write, write); c.compacted {
			m.compacted = m.revision
		}
		if c.idle {
			request(create)
		}
		request(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_ProgressRequest{}})
		client.Reset(m.revision)
		read()
		client.Publish(m.batch(write, write))
		if read(); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func summarize(f *Frame) (lines []string) {
	for _, e := range eventsOf(f) {
		lines = append(lines, fmt.Sprint(e.Kv.ModRevision))
	}
	switch {
	case f.Canceled:
		return []string{fmt.Sprintf("compacted %d", f.CompactRevision)}
	case lines == nil && !f.Created:
		return []string{fmt.Sprintf("progress %d", f.HeaderRevision)}
	}
	return lines
}

func TestReset_DropsCachedHistory(t *testing.T) {
	c, m, step := steppedRoom(t, nil)
	c.Publish(m.batch([]op{put("k", "v")}))
	reads := func() int {
		s := mustOpen(t, c)
		create := createRequest(&etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
		if err := s.tryRequest(create); err != nil || drain(t, step, s, 2) != 3 {
			t.Fatalf("the watch does not get its event: %v", err)
		}
		return m.reads
	}
	first, cached := reads(), reads()
	c.Reset(m.revision)
	if after := reads(); cached != first || after == cached {
		t.Errorf("reads of history: %d, %d with the cache, %d after Reset", first, cached, after)
	}
}
