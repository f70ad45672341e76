package main

import (
	"strings"
	"testing"
)

func TestLeaderPriorities_EachMemberTakesItsOwn(t *testing.T) {
	for name, want := range map[string]int{"a": 10, "b": 1000, "c": 0} {
		if o, err := parseAny(t, "--leader-priorities=a=10,b=1000 --name="+name); err != nil ||
			o.node.LeaderPriority != want {
			t.Errorf("%s: got %d, %v; want %d", name, o.node.LeaderPriority, err, want)
		}
	}
	for _, bad := range []string{"10", "a=", "=1", "b=1001", "b=-1", "b=1,b=2", "a=1,5", "a=1 --leader-priority=1"} {
		if _, err := parseAny(t, "--name=a --leader-priorities="+bad); err == nil ||
			!strings.Contains(err.Error(), "--leader-priorities") {
			t.Errorf("%s: got %v", bad, err)
		}
	}
	if _, err := parseAny(t, "--leader-priorities=a=1;b=2"); err == nil || !strings.Contains(err.Error(), "commas") {
		t.Errorf("semicolons: got %v", err)
	}
}
