package process

import (
	"runtime"
	"testing"
)

func TestEnsureTwoProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		variable     string
		before, want int
	}{{"", 1, 2}, {"1", 1, 1}, {"", 4, 4}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(c.before)
		EnsureTwoProcessors()
		if got := runtime.GOMAXPROCS(0); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
