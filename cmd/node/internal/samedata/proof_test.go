package samedata

import "testing"

func TestPosition_Contradicts(t *testing.T) {
	for name, c := range map[string]struct {
		p, q position
		want bool
	}{
		"equal":                               {position{7, 4}, position{7, 4}, false},
		"one revision for each entry":         {position{7, 4}, position{10, 7}, false},
		"entries without a revision":          {position{7, 4}, position{10, 4}, false},
		"a joiner beside a restored cluster":  {position{0, 1}, position{10, 1_000_000_007}, false},
		"two revisions at one entry":          {position{7, 4}, position{7, 5}, true},
		"a revision that falls":               {position{7, 4}, position{10, 3}, true},
		"a founder beside a restored cluster": {position{3, 1}, position{10, 1_000_000_007}, true},
		"more revisions than entries":         {position{7, 4}, position{10, 8}, true},
	} {
		if c.p.contradicts(c.q) != c.want || c.q.contradicts(c.p) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
