package gateway

import (
	"testing"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

func TestTimes_NotesOfAnyNumberArriveWhole(t *testing.T) {
	for _, count := range []int64{0, 3, 300, 6000} {
		want := &proto.RevisionTimesResponse{}
		for i := range count {
			want.Notes = append(want.Notes, &proto.RevisionNote{Revision: 1<<30 + i, MinAgeMs: i, NextMaxAgeMs: i + 1})
		}
		e := newReadyEdge(t, func(c *Config) {
			want.ClusterId = uint64(c.Cluster)
			c.RevisionTimes = want.GetNotes
		})
		got := &proto.RevisionTimesResponse{}
		err := e.conn.Invoke(within(t), "/troupe.times.v1.Times/Revisions", &proto.RevisionTimesRequest{}, got)
		if err != nil || !protobuf.Equal(got, want) {
			t.Errorf("%d of %d notes from cluster %x, error %v", len(got.Notes), count, got.ClusterId, err)
		}
	}
}
