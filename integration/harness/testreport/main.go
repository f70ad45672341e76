// Command testreport reads the output of go test -json. It prints one line for each package, the output of failed tests
// and the slowest tests. It fails if a test failed, if none passed, or if one was skipped that the given file does not
// allow.
//
//	go test -json ./... | go run ./integration/harness/testreport .ci/expected-skips
//
// Each line of the file holds a package, a test and the reason. A line also covers the test's subtests. Lines that
// start with # are comments. With -other-tier TEXT, a test may also skip with TEXT as its reason.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	otherTier := flag.String("other-tier", "", "the reason that tests of another tier give for their skip")
	flag.Parse()
	if err := run(flag.Args(), *otherTier); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(args []string, otherTier string) error {
	if len(args) != 1 {
		return fmt.Errorf("got %d arguments; usage: go test -json ./... | testreport EXPECTED-SKIPS", len(args))
	}
	text, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	expected, err := parseSkips(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return summarize(os.Stdin, os.Stdout, expected, otherTier)
}
