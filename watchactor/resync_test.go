package watchactor

import (
	"reflect"
	"testing"

	"troupe/proto"
)

// TestOverflow_MergesBatches: batches become one loss, in its place among what is kept.
func TestOverflow_MergesBatches(t *testing.T) {
	m := newModel()
	r := new(overflow)
	r.add(publishedOf(m.batch([]op{put("a", "1")})))
	r.add(publishedOf(m.batch([]op{put("a", "2")}, []op{put("a", "3")})))
	r.add(groupFailed{1})
	r.add(publishedOf(&proto.EventBatch{Revision: m.revision})) // a compaction
	r.add(publishedOf(m.batch([]op{put("a", "4")})))
	r.add(gap{last: 9})
	want := []message{gap{2, 4}, groupFailed{1}, gap{0, 9}}
	if !reflect.DeepEqual(r.messages, want) {
		t.Fatalf("kept %+v", r.messages)
	}
}
