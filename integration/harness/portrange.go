package harness

import (
	"math/rand/v2"
	"testing"
)

// FreePorts reserves n consecutive loopback ports until the test ends, and returns the first.
func FreePorts(t testing.TB, n int) int {
	t.Helper()
	for range portTriesMax {
		first := portFirst + rand.IntN(portLast-portFirst-n)
		for i := range n {
			p, err := reservePortIn(first+i, first+i)
			if err != nil {
				break
			}
			t.Cleanup(p.release)
			if i == n-1 {
				return first
			}
		}
	}
	t.Fatal(errNoPort)
	return 0
}
