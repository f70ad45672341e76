//go:build compat

package harness

import (
	"strings"
	"testing"
	"time"
)

func TestPeers_AreTheVersionsThatWeCompareWith(t *testing.T) {
	for name, args := range map[string][]string{
		"etcd": {"--version"}, "etcdctl": {"version"}, "etcdutl": {"version"},
	} {
		out := Run(t, Command{Program: Peer(t, name), Args: args, Limit: time.Minute})
		if out.Code != 0 || !strings.Contains(out.Stdout, "3.7.5") {
			t.Errorf("%s: code %d, output %s%s", name, out.Code, out.Stdout, out.Stderr)
		}
	}
	for name, version := range map[string]string{"etcd-3.6": "3.6.12", "etcd-3.5": "3.5.37"} {
		out := Run(t, Command{Program: Peer(t, name), Args: []string{"--version"}, Limit: time.Minute})
		if out.Code != 0 || !strings.Contains(out.Stdout, version) {
			t.Errorf("%s: code %d, output %s%s", name, out.Code, out.Stdout, out.Stderr)
		}
	}
	for _, name := range []string{"benchmark", "etcd-dump-db", "etcd-dump-logs"} {
		if out := Run(t, Command{Program: Peer(t, name), Args: []string{"--help"}, Limit: time.Minute}); out.Code > 2 {
			t.Errorf("%s: code %d, output %s%s", name, out.Code, out.Stdout, out.Stderr)
		}
	}
}

// A server is found to serve, killed, started again, and handed to the other program.
func TestServer_LivesThroughItsStates(t *testing.T) {
	s := Start(t, Options{Kind: Etcd})
	s.MustCtl(t, "put", "k", "v")
	s.Kill(t)
	if s.Running() {
		t.Errorf("killed, and still running")
	}
	s.Start(t)
	if got := s.MustCtl(t, "get", "k", "--print-value-only"); got != "v\n" {
		t.Errorf("got %q", got)
	}
	s.Terminate(t)
	SameHashes(t, "a", []Hash{{Revision: 1}}, "b", []Hash{{Revision: 1}})
}
