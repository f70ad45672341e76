//go:build slow

package oldetcd

import (
	"archive/zip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"troupe/integration/harness"
)

const (
	expectedFile = "expected.json"
	backupFile   = "backup.db"
)

func TestMain(m *testing.M) { harness.Main(m) }

// expected describes a stored cluster.
type expected struct {
	// Writers are the versions that ran on it, in order.
	Writers []string
	// Names are its members, and their data directories.
	Names []string
	// Etcd37 says what etcd 3.7 made of the directories.
	Etcd37 string
	// Refusal is a part of troupe's error, if it must not open them.
	Refusal string `json:",omitempty"`
	State   state
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ok returns a function that yields value or fails the test.
func ok[T comparable](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		must(t, err)
		return value
	}
}

// unpack extracts a fixture into a new directory. Files are stored without their trailing zeros, and with their size as
// the comment.
func unpack(t *testing.T, fixture string) (root string, want expected) {
	t.Helper()
	root = t.TempDir()
	archive := ok(zip.OpenReader(fixture))(t)
	defer func() { must(t, archive.Close()) }()
	for _, file := range archive.File {
		path := filepath.Join(root, file.Name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		data, err := io.ReadAll(ok(file.Open())(t))
		must(t, err)
		must(t, os.WriteFile(path, data, 0o600))
		must(t, os.Truncate(path, ok(strconv.ParseInt(file.Comment, 10, 64))(t)))
	}
	data, err := os.ReadFile(filepath.Join(root, expectedFile))
	must(t, err)
	must(t, json.Unmarshal(data, &want))
	return root, want
}

// peerURL names a socket in the working directory, which is the parent of the data directory.
func peerURL(name string) string { return "unix://" + name + ":1" }

// newMember prepares the member in root/name. Later flags win.
func newMember(t *testing.T, root, name string, flags ...string) *harness.Server {
	t.Helper()
	s := harness.New(t, harness.Options{Dir: filepath.Join(root, name)})
	s.SetArgs(append([]string{
		"--name", name, "--listen-peer-urls", peerURL(name), "--initial-advertise-peer-urls", peerURL(name),
		"--initial-cluster", name + "=" + peerURL(name), "--bcrypt-cost=4",
	}, flags...)...)
	return s
}

// startAll starts the members together, because none serves without a quorum. It does not wait for the versions:
// they stay where they were while a member that never started is listed.
func startAll(t *testing.T, members []*harness.Server) {
	t.Helper()
	for _, s := range members {
		must(t, s.Launch())
	}
	for _, s := range members {
		if !s.Log().Wait(harness.Context(t, waitTimeout), harness.ReadyMessage) {
			t.Fatalf("%s does not serve:\n%s", s.Dir, s.Log().Ending())
		}
	}
}
