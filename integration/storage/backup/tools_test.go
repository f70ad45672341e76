//go:build slow

package backup

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

const timeout = time.Minute

// longTimeouts replaces troupectl's default timeouts, which are too short for a busy machine.
var longTimeouts = []string{"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"}

// value fills several pages and is easy to find in a file.
var value = strings.Repeat("payload ", 2000)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func troupectl(t *testing.T, args ...string) harness.Output {
	return harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args, Env: longTimeouts})
}

// shell runs a script in which troupectl is the program under test.
func shell(t *testing.T, script string, args ...string) harness.Output {
	return harness.Run(t, harness.Command{
		Program: "sh", Env: append([]string{"CTL=" + harness.TroupeCtlPath(t)}, longTimeouts...),
		Args: append([]string{"-ec", `troupectl() { "$CTL" "$@"; }; ` + script, "sh"}, args...),
	})
}

func succeeds(t *testing.T, out harness.Output) string {
	t.Helper()
	if out.Code != 0 {
		t.Fatalf("%+v", out)
	}
	return out.Stdout
}

func fails(t *testing.T, out harness.Output, reason string) {
	t.Helper()
	if out.Code == 0 || !strings.Contains(out.Stdout+out.Stderr, reason) {
		t.Fatalf("want a failure with %q: %+v", reason, out)
	}
}

// result has the fields of troupectl's and etcdutl's JSON output that the tests use.
type result struct {
	Revision, Hash int64
	Endpoint       string
	Total          struct{ Keys int }
	Remedies       []struct{ Commands []string }
}

func decode(t *testing.T, text string) (r result) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &r))
	return r
}

func restoreArgs(file string, s *harness.Server, more ...string) []string {
	return append([]string{"snapshot", "restore", file, "--data-dir", s.Dir, "--initial-cluster", "default=" + s.PeerURL,
		"--initial-advertise-peer-urls", s.PeerURL}, more...)
}

func put(t *testing.T, s *harness.Server, key string) (revision int64) {
	t.Helper()
	client := s.Client(t)
	defer client.Close()
	response, err := client.Put(harness.Context(t, timeout), key, value)
	must(t, err)
	return response.Header.Revision
}

func wantKey(t *testing.T, s *harness.Server, key string, flags ...string) {
	t.Helper()
	out := succeeds(t, troupectl(t, append(flags, "get", key, "--endpoints", s.URL)...))
	equal(t, "has "+key, strings.Contains(out, value), true)
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return content
}

func glob(t *testing.T, pattern string) []string {
	paths, err := filepath.Glob(pattern)
	must(t, err)
	return paths
}

// listing describes everything in dir, and requires that only the owner has access to it.
func listing(t *testing.T, dir string) string {
	var text strings.Builder
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == dir {
			return err
		}
		if filepath.Ext(path) != ".snap" { // etcd's are readable
			equal(t, "others' access to "+path, info.Mode()&0o077, 0)
		}
		fmt.Fprintln(&text, path, info.Size(), info.ModTime())
		return nil
	}))
	return text.String()
}
