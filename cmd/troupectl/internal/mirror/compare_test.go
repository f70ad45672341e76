package mirror

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The copy has the source's revisions 5 to 10, and its checkpoint has the destination's revision 50.
func TestOnlyWhatTheMirrorCannotHaveLeftIsALaterWrite(t *testing.T) {
	pair := func(created, modified int64, value string) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Key: []byte("k"), Value: []byte(value), CreateRevision: created, ModRevision: modified}
	}
	announced := change{key: []byte("k"), value: []byte("large")}
	m := memory{savedAt: 50, saved: checkpoint{Copied: span{From: 5, Through: 10}, Announced: announced.digest()}}
	for name, c := range map[string]struct {
		original, copied *mvccpb.KeyValue
		later            bool
	}{
		"the source has changed it":     {pair(5, 11, "new"), pair(1, 50, "old"), false},
		"the source has created it":     {pair(11, 11, "new"), nil, false},
		"the source has deleted it":     {nil, pair(1, 50, "old"), false},
		"it is from before --rev":       {pair(2, 4, "old"), nil, false},
		"the announced write":           {pair(5, 12, "new"), pair(1, 51, "large"), false},
		"both have changed it":          {pair(5, 11, "new"), pair(1, 51, "other"), true},
		"created in the copy":           {nil, pair(51, 51, "other"), true},
		"deleted in the copy":           {pair(10, 10, "old"), nil, true},
		"deleted there, and changed":    {pair(5, 11, "new"), nil, true},
		"changed before the checkpoint": {pair(5, 10, "old"), pair(1, 40, "other"), true},
	} {
		if evidence := m.laterWrite(c.original, c.copied); (evidence != "") != c.later {
			t.Errorf("%s: %q", name, evidence)
		}
		if evidence := new(memory).laterWrite(c.original, c.copied); evidence != "" {
			t.Errorf("%s, without a checkpoint: %q", name, evidence)
		}
	}
}
