package watchactor

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestCompaction_DropsCachedPreviousValues(t *testing.T) {
	for _, firstStart := range []int64{2, 4} {
		c, m, step := steppedRoom(t, nil)
		c.Publish(m.batch([]op{put("k", "old")}, []op{put("k", "secret")}, []op{del("k")}))
		deleted := func(start int64) string {
			s := mustOpen(t, c)
			create := &etcdserverpb.WatchCreateRequest{Key: []byte("k"), StartRevision: start, PrevKv: true}
			if err := s.tryRequest(createRequest(create)); err != nil {
				t.Fatal(err)
			}
			for range 20 {
				step.Run(10_000)
				f, _, _ := s.poll()
				for _, e := range eventsOf(&f) {
					if e.Kv.ModRevision == 4 {
						return string(e.PrevKv.GetValue())
					}
				}
			}
			return "no event"
		}
		before := deleted(firstStart)
		m.compacted = 4
		if after := deleted(4); before != "secret" || after != "" {
			t.Errorf("first watch from %d: previous value %q, after the compaction %q", firstStart, before, after)
		}
	}
}
