//go:build slow

package quickstart

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// TestConcepts types the page's commands into one shell, and expects the output that the page shows.
func TestConcepts(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the manual")
	page, err := os.ReadFile("../../../docs/concepts.md")
	must(t, err)
	troupe, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	base := harness.FreePorts(t, 2)
	sh := startShell(t, base)
	sh.restrictPath(t, "grep cut sleep")
	// The page's sleep waits for a lease to expire, which takes longer on a busy machine.
	sh.enter(t, fmt.Sprintf(`sleep() { while troupectl get /workers/a | grep -q .; do command sleep 0.2; done; }
%q --listen-client-urls http://127.0.0.1:%[2]d --advertise-client-urls http://127.0.0.1:%[2]d \
  --listen-peer-urls http://127.0.0.1:%[3]d 2>m1.log &`, troupe, base, base+1))

	blocks := regexp.MustCompile("(?s)```console(\n.*?)\n```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) == 0 {
		t.Fatal("the page has no console blocks")
	}
	for _, block := range blocks {
		for _, step := range strings.Split(block[1], "\n$ ")[1:] {
			command, output, _ := strings.Cut(step, "\n")
			switch {
			case strings.HasPrefix(command, "troupectl watch"):
				command += " &"
			case strings.HasPrefix(output, "Error:"):
				command = "! " + command
			}
			sh.enter(t, command, `^\n*`+regexp.QuoteMeta(output)+`\n*$`)
		}
	}
}
