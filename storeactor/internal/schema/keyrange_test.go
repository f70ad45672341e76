package schema

import "testing"

func TestKeyRange_StartingAt(t *testing.T) {
	for _, c := range []struct{ key, end, from, inside, before string }{
		{"a", "z", "m", "m", "l"}, {"a", "\x00", "m", "zz", "l"},
	} {
		r := StartingAt(NewKeyRange([]byte(c.key), []byte(c.end)), []byte(c.from))
		if !r.Contains([]byte(c.inside)) || r.Contains([]byte(c.before)) {
			t.Errorf("%q to %q from %q: %v", c.key, c.end, c.from, r)
		}
	}
	if r := StartingAt(NewKeyRange([]byte("a"), nil), nil); !r.Single() || !r.Contains([]byte("a")) {
		t.Errorf("a single key became %v", r)
	}
}
