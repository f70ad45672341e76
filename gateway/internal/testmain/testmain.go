// Package testmain sets the defaults of the gateway's test binaries.
package testmain

import (
	"cmp"
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// waitingTests is how many parallel tests run at once on a machine with fewer cores. They mostly wait for timeouts.
const waitingTests = 8

// Run runs the tests with a higher -parallel, and with a fixed seed for property tests. The command line overrides
// both, and RAPID_SEED=0 asks for a random seed.
func Run(m *testing.M) {
	flag.Parse()
	given := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	defaults := map[string]string{"rapid.seed": cmp.Or(os.Getenv("RAPID_SEED"), "1")}
	if !given["test.fuzz"] { // there -parallel counts worker processes
		defaults["test.parallel"] = strconv.Itoa(max(waitingTests, runtime.GOMAXPROCS(0)))
	}
	for name, value := range defaults {
		if given[name] || flag.Lookup(name) == nil {
			continue
		}
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
