//go:build compat

package flags

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// troupe takes over from etcd with the same configuration, and must find the same data.
func TestSamples_StartOnEtcdAndThenOnTroupe(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("testdata/*")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no samples: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			s := configuredBy(t, path)
			s.Start(t)
			_, err := s.Client(t).Put(harness.Context(t, limit), "k", "v")
			must(t, err)
			s.Terminate(t)
			s.UseKind(t, harness.Troupe)
			s.Start(t)
			if r, err := s.Client(t).Get(harness.Context(t, limit), "k"); err != nil || r.Count != 1 {
				t.Errorf("got %v, error %v", r, err)
			}
		})
	}
}

// configuredBy returns an etcd whose only configuration is a sample, with its own ports and certificates.
func configuredBy(t *testing.T, path string) *harness.Server {
	t.Helper()
	sample, err := os.ReadFile(path)
	must(t, err)
	options := harness.Options{Kind: harness.Etcd, NoFlags: true, Dir: filepath.Join(t.TempDir(), "data")}
	if strings.Contains(string(sample), "https://") {
		options.CA = testpki.NewCA("ca")
	}
	s := harness.New(t, options)
	address := func(url string) string { return url[strings.LastIndex(url, "/")+1:] }
	text := strings.NewReplacer("localhost:2379", address(s.URL), "localhost:2380", address(s.PeerURL),
		"tls.crt", s.Certs.Cert, "tls.key", s.Certs.Key, "ca.crt", s.Certs.CA,
		// etcd derives the initial cluster from the peer URL only if that is the default.
		"initial-cluster:\n", "initial-cluster: default="+s.PeerURL+"\n").Replace(string(sample))
	if filepath.Ext(path) == ".env" {
		s.SetEnv(strings.Split(strings.TrimSpace(text), "\n")[1:]...) // the first line is a comment
		return s
	}
	file := filepath.Join(t.TempDir(), "etcd.yaml")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	s.SetArgs("--config-file", file)
	return s
}
