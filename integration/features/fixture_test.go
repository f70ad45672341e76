package features

import (
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// startCluster starts three members, whose timeouts are long enough for a busy or emulated machine.
func startCluster(t *testing.T, o clustertest.Options) *clustertest.Cluster {
	t.Helper()
	o.Args = append(o.Args, "--election-timeout=5000")
	return clustertest.Grow(t, o)
}

func tryCtl(t *testing.T, s *harness.Server, args ...string) harness.Output {
	t.Helper()
	return harness.Run(t, harness.Command{
		Program: harness.TroupeCtlPath(t),
		Args:    args,
		Env:     []string{"ETCDCTL_ENDPOINTS=" + s.URL, "ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"},
	})
}

// ctl runs troupectl, which must succeed, and returns what it prints.
func ctl(t *testing.T, s *harness.Server, args ...string) string {
	t.Helper()
	out := tryCtl(t, s, args...)
	if out.Code != 0 {
		t.Fatalf("troupectl %q: %+v", args, out)
	}
	return out.Stdout
}

func put(t *testing.T, s *harness.Server, key, value string) (revision int64) {
	t.Helper()
	r, err := s.Client(t).Put(harness.Context(t, clustertest.Timeout), key, value)
	must(t, err)
	return r.Header.Revision
}

func requireValue(t *testing.T, s *harness.Server, key, want string) {
	t.Helper()
	r, err := s.Client(t).Get(harness.Context(t, clustertest.Timeout), key)
	must(t, err)
	if len(r.Kvs) != 1 || string(r.Kvs[0].Value) != want {
		t.Fatalf("%s has %v, want %q", key, r.Kvs, want)
	}
}

func requireText(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Fatalf("%q is missing from:\n%s", want, text)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
