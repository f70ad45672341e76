//go:build slow

package troupectl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestSnapshotStatus_TellsAGoodFileFromABadOne(t *testing.T) {
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	file := filepath.Join(t.TempDir(), "db")
	c.ok(t, "put", "a", "1", "--dial-timeout=0s")
	c.ok(t, "snapshot", "save", file)
	status := c.ok(t, "snapshot", "status", file)
	matches(t, status, `^[0-9a-f]+, 2, 1, [\d.]+ .B, [\d.]*\n$`)

	content, err := os.ReadFile(file)
	must(t, err)
	content[len(content)-1]++
	must(t, os.WriteFile(file, content, 0o600))
	c.fails(t, "checksum does not match", "snapshot", "status", file)
	must(t, os.Truncate(file, int64(len(content)-32)))
	equal(t, c.ok(t, "snapshot", "status", file), status)
	must(t, os.Truncate(file, 8192))
	c.fails(t, file, "snapshot", "status", file)
}

func TestEndpointHealth_FailsInEtcdctlsWords(t *testing.T) {
	t.Parallel()
	out := troupectl(t, harness.FreeAddress(t)).run(t, "endpoint", "health", "--command-timeout=100ms")
	matches(t, out.Stderr, `^Error: unhealthy cluster\n.* is unhealthy: .*\n.*examines the cluster\n$`)
}

func TestImport_LeavesOutLocks(t *testing.T) {
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	lease := strings.TrimLeft(strings.Fields(c.ok(t, "lease", "grant", "600"))[1], "0")
	c.ok(t, "put", "/lock/"+lease, "", "--lease", lease)
	c.ok(t, "put", "/setting", "1")
	c.stdin = c.ok(t, "get", "/", "--prefix", "-wjson")
	c.ok(t, "del", "/", "--prefix")
	matches(t, c.ok(t, "backup", "import"), `written: 1\n.*left out: 1 `)
	equal(t, c.ok(t, "get", "/", "--prefix"), "/setting\n1\n")
	c.ok(t, "backup", "import", "--include-locks")
	equal(t, c.ok(t, "get", "/lock/", "--prefix", "--count-only"), "1\n")
	c.ok(t, "lease", "revoke", lease)
	matches(t, c.ok(t, "backup", "import"), "left out: 1 ") // it asks for no TTL
}
