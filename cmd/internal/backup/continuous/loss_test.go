package continuous

import (
	"testing"
	"time"
)

func TestUnacceptedLoss(t *testing.T) {
	chain := func(name string, minute int, loss *Loss, requestedBase bool) *Chain {
		end := RestorePoint{Index: 9, Time: time.Unix(int64(60*minute), 0)}
		base := &Header{Base: &Base{At: end, Requested: requestedBase}}
		return &Chain{Name: name, Head: &Header{Segment: &Segment{End: end, Loss: loss}},
			Spans: []Span{{Bases: []*Header{base}}}}
	}
	loss, afterABase := &Loss{}, &Loss{Accepted: RestorePoint{Index: 9, Time: time.Unix(600, 0)}}
	for name, c := range map[string]struct {
		chains []*Chain
		want   bool
	}{
		"recorded":                 {[]*Chain{chain("c1-0001", 10, loss, false)}, true},
		"accepted":                 {[]*Chain{chain("c1-0001", 10, loss, true)}, false},
		"recorded after that base": {[]*Chain{chain("c1-0001", 10, afterABase, true)}, true},
		"in an earlier chain":      {[]*Chain{chain("c1-0001", 9, loss, false), chain("c1-0002", 10, nil, false)}, false},
		"before a restore":         {[]*Chain{chain("c1-0001", 9, loss, false), chain("c2-0001", 10, nil, false)}, false},
		"in a member's own chain":  {[]*Chain{chain("c1-a-0001", 9, loss, false), chain("c1-b-0001", 10, nil, false)}, true},
		"accepted by another":      {[]*Chain{chain("c1-a-0001", 10, loss, false), chain("c1-b-0001", 9, nil, true)}, false},
		"of a removed member":      {[]*Chain{chain("c1-a-0001", 1, loss, false), chain("c1-b-0001", 10, nil, false)}, false},
	} {
		if got := UnacceptedLoss(c.chains) != nil; got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
