package etcdversion

import "testing"

func TestParse(t *testing.T) {
	for _, text := range []string{"3.7", "3.7.0", "3.7.3", "3.7.0-alpha.1", "3.7.3+troupe"} {
		if v, ok := Parse(text); !ok || v.String() != "3.7.0" || Short(text) != "3.7" {
			t.Errorf("%q: %v, %v, short %q", text, v, ok, Short(text))
		}
	}
	for _, text := range []string{"", "3", "not_decided", "v3.7.0", "3.x.0"} {
		if v, ok := Parse(text); ok || !v.Less(Version{}) || Short(text) != text {
			t.Errorf("%q: %v, %v, short %q", text, v, ok, Short(text))
		}
	}
}

func TestLess_ComparesNumbersAndIgnoresThePatch(t *testing.T) {
	if !Of("3.9.9").Less(Of("3.10.0")) || !Of("3.10").Less(Of("4.0")) || Of("3.7.0").Less(Of("3.7.3")) {
		t.Error("wrong order")
	}
}

func TestMinimumRelease(t *testing.T) {
	for server, want := range map[string]bool{"3.5.9": true, "3.5.29": true, "3.6.10": true, "3.7.0-rc.0": true,
		"3.5.30": false, "3.5.100": false, "3.6.11": false, "3.7.3": false, "3.8.0": false, "": false} {
		if minimum, older := MinimumRelease(server); older != want {
			t.Errorf("%q: minimum %q, older %t", server, minimum, older)
		}
	}
}
