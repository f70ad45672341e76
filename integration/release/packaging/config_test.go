//go:build slow

package packaging

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// uncomment enables every example of the packaged configuration for member i of a cluster on loopback.
func uncomment(t *testing.T, config string, i int, client string, peers []string) string {
	config = regexp.MustCompile(`(?m)^#(\w|  )`).ReplaceAllString(config, "$1")
	pairs := []string{
		"name: m1", fmt.Sprint("name: m", i+1), ",http://127.0.0.1:2379", "", "http://192.0.2.1:2379", client,
		"http://192.0.2.1:2380", peers[i], "192.0.2.1:2381", harness.FreeAddress(t),
	}
	for n, peer := range peers {
		pairs = append(pairs, fmt.Sprintf("=http://192.0.2.%d:2380", n+1), "="+peer)
	}
	config = strings.NewReplacer(pairs...).Replace(config)
	requireLoopback(t, config)
	return config
}

func TestConfig_ExamplesFormACluster(t *testing.T) {
	t.Parallel()
	ca := testpki.NewCA("ca")
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()} // made first, so that they outlast the members
	var members []*harness.Server
	var peers []string
	for range 3 {
		s := harness.New(t, harness.Options{NoFlags: true, CA: ca})
		members, peers = append(members, s), append(peers, s.PeerURL)
	}
	for i, s := range members {
		dir := dirs[i]
		config := strings.NewReplacer(
			"/var/lib/troupe", dir, "/var/log/troupe", dir, "/etc/troupe/ca.crt", s.Certs.CA,
			"/etc/troupe/server.crt", s.Certs.Cert, "/etc/troupe/server.key", s.Certs.Key,
			"/etc/troupe/peer.crt", s.Certs.Cert, "/etc/troupe/peer.key", s.Certs.Key,
			"/etc/troupe/peer-ca.crt", s.Certs.CA,
		).Replace(uncomment(t, read(t, "../../../cmd/packaging/troupe.yaml"), i, s.URL, peers))
		path := filepath.Join(dir, "troupe.yaml")
		must(t, os.WriteFile(path, []byte(config), 0o600))
		s.SetArgs("--config-file", path)
		must(t, s.Launch())
	}
	for _, s := range members {
		must(t, s.Ready())
		if s.Log().Contains("unknown key") {
			t.Errorf("the file has an unknown key:\n%s", strings.Join(s.Log().Lines(), "\n"))
		}
	}
}

func TestConfig_PeersHaveTheirOwnCA(t *testing.T) {
	config := read(t, "../../../cmd/packaging/troupe.yaml")
	if cas := regexp.MustCompile(`trusted-ca-file: .*`).FindAllString(config, -1); len(cas) != 2 || cas[0] == cas[1] {
		t.Errorf("the two ports must trust different CAs: %q", cas)
	}
}

func requireLoopback(t *testing.T, settings string) {
	t.Helper()
	if strings.Count(settings, "://") != strings.Count(settings, "://127.0.0.1:") {
		t.Fatalf("a URL was not mapped to loopback:\n%s", settings)
	}
}
