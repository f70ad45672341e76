//go:build long

package etcdctl

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

var perfNumbers = regexp.MustCompile(`[0-9]+(\.[0-9]+)?(s| writes/s)`)

// check perf has one length, a minute. It runs on both servers at the same time.
func TestEtcdctl_CheckPerfPrintsWhatItPrintsOnEtcd(t *testing.T) {
	t.Parallel()
	outputs := make(chan harness.Output, 2)
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		s := harness.Start(t, harness.Options{Kind: kind})
		go func() {
			var out harness.Output
			defer func() { outputs <- out }() // also if Run fails the test
			out = harness.Run(t, harness.Command{
				Program: harness.Peer(t, "etcdctl"), Limit: 3 * time.Minute,
				Args: []string{"--endpoints", s.Endpoint(), "check", "perf", "--load", "s"},
			})
			out.Stdout = perfNumbers.ReplaceAllString(out.Stdout, "<number>$2")
			out.Stderr = "" // the progress bar
		}()
	}
	first, second := <-outputs, <-outputs
	if got, want := perfShape(first.Stdout), perfShape(second.Stdout); got != want || got == "" {
		t.Errorf("etcdctl check perf differs:\n%+v\n%+v", first, second)
	}
	// The verdict is about time, which a busy machine takes from both: it counts only where both have enough.
	if first.Code == 0 && second.Code == 0 && first != second {
		t.Errorf("etcdctl check perf differs:\n%+v\n%+v", first, second)
	}
	if first.Code != 0 || second.Code != 0 {
		t.Logf("the machine is too busy for etcdctl check perf:\n%s\n%s", first.Stdout, second.Stdout)
	}
}

// perfShape is what the lines of etcdctl check perf are about, whatever they find.
func perfShape(out string) string {
	var about []string
	for _, what := range []string{"Throughput", "Slowest request", "Stddev"} {
		if strings.Contains(out, what) {
			about = append(about, what)
		}
	}
	return strings.Join(about, ",")
}
