package mirror

import "testing"

// The mirror's checkpoint has the destination's revision 50, and has seen the source's revision 20.
func TestTheLaterOfTwoOppositeMirrorsHasPrecedence(t *testing.T) {
	const revision = 60
	first := direction{ID: 1}
	second := direction{ID: 2, Supersedes: []uint32{1}}
	for name, c := range map[string]struct {
		own, other         direction
		otherAt, otherSeen int64
		want               precedence
	}{
		"a failback":                         {first, second, 10, 40, precedenceOpposite},
		"a late write of the old mirror":     {second, first, 30, 55, precedenceOwn},
		"0.12, and the other has run later":  {otherAt: 30, otherSeen: 50, want: precedenceByRevisions},
		"0.12, and this one has run later":   {otherAt: 20, otherSeen: 49, want: precedenceOwn},
		"0.12, and the destination is new":   {otherAt: 20, otherSeen: 55, want: precedenceOwn},
		"the other cannot see this one":      {first, direction{ID: 2}, 30, 55, precedenceByRevisions},
		"the other follows a busier cluster": {first, direction{ID: 2}, 30, 61, precedenceOwn},
	} {
		m := memory{savedAt: 50, saved: checkpoint{Seen: 20, Direction: c.own}}
		o := opposite{Seen: c.otherSeen, Direction: c.other, savedAt: c.otherAt}
		if got := m.precedenceOver(o, revision); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
