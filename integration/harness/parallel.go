package harness

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"testing"
)

// waitingTests is how many tests that mostly wait run at once. Two cores carry that many small clusters.
const waitingTests = 6

// Main is the TestMain of a package whose tests mostly wait for timeouts. It runs more of them in parallel than the
// machine has cores, unless -parallel says otherwise.
func Main(m *testing.M) {
	// The command line is parsed later, by m.Run, and so overrides this.
	if err := flag.Set("test.parallel", fmt.Sprint(max(waitingTests, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
