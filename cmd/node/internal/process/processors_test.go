package process

import (
	"runtime"
	"testing"
)

func TestProcessors_AreAtLeastTwo(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		variable     string
		before, want int
	}{{"", 1, 2}, {"1", 1, 1}, {"", 4, 4}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(c.before)
		new(Processors).Follow()
		if got := runtime.GOMAXPROCS(0); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestProcessors_GoDecidesAgainWhenTheSetOfCPUsGrows(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	want := max(runtime.GOMAXPROCS(0), 2)
	p := Processors{raised: true}
	runtime.GOMAXPROCS(want + 1) // what Go would not choose, on any machine
	p.follow(func() int { return 1 })
	if got := runtime.GOMAXPROCS(0); got != want+1 {
		t.Errorf("on one CPU: %d processors", got)
	}
	p.follow(func() int { return 4 })
	if got := runtime.GOMAXPROCS(0); got != want {
		t.Errorf("on more CPUs: %d processors, want %d", got, want)
	}
}
