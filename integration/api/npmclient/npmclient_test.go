//go:build compat

package npmclient

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

const scriptTimeout = 2 * time.Minute

// script runs the script against a server and gives its lines.
func script(ctx context.Context, node, modules string, s *harness.Server) ([]string, error) {
	cmd := exec.CommandContext(ctx, node, "script.js", s.URL)
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
	var out, failure strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &failure
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("script.js against %s: %w\n%s%s", s.Kind, err, &out, &failure)
	}
	return strings.Split(strings.TrimSpace(out.String()), "\n"), nil
}

// Everything that the package offers without authentication is answered by troupe as by etcd: keys, ranges,
// transactions, watches, leases, locks, elections, namespaces, upkeep; and the services for locks and elections.
func TestNode_ClientOfAnotherLanguageGetsEtcdsAnswers(t *testing.T) {
	node, err := exec.LookPath("node")
	if err == nil {
		_, err = exec.LookPath("npm")
	}
	if err != nil {
		t.Skipf("troupe is not used from Node.js here: %v", err)
	}
	installed := modules(t, node)
	ctx := harness.Context(t, scriptTimeout)
	var lines [2][]string
	var failures [2]error
	done := make(chan struct{}, 2)
	for i, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		s := harness.Start(t, harness.Options{Kind: kind})
		go func() {
			lines[i], failures[i] = script(ctx, node, installed, s)
			done <- struct{}{}
		}()
	}
	<-done
	<-done
	if err := errors.Join(failures[:]...); err != nil {
		t.Fatal(err)
	}
	if last := lines[0][len(lines[0])-1]; last != "done" || len(lines[0]) != len(lines[1]) {
		t.Errorf("%d lines from troupe, %d from etcd, the last is %q", len(lines[0]), len(lines[1]), last)
	}
	for i := range min(len(lines[0]), len(lines[1])) {
		if lines[0][i] != lines[1][i] {
			t.Errorf("troupe: %.500s\n  etcd: %.500s", lines[0][i], lines[1][i])
		}
	}
}
