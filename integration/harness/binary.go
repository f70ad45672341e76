package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Kind says which program a Server runs.
type Kind int

const (
	// Troupe is the program under test.
	Troupe Kind = iota
	// Etcd is the official server, built from integration/peers.
	Etcd
	// Etcd36 is the official server of the minor version before, built from integration/peers/bench: what a downgrade
	// leads to.
	Etcd36
	// Baseline is another build of troupe to compare with. TROUPE_BASELINE_BINARY is its path.
	Baseline
	// Etcd35 is the oldest minor version that shares a cluster with troupe, built from integration/peers/etcd35.
	Etcd35
	// LastRelease is the last release of troupe. A test calls RequireLastRelease first.
	LastRelease
)

// String is the name used in messages and directory names.
func (k Kind) String() string {
	switch k {
	case Etcd:
		return "etcd"
	case Etcd36:
		return "etcd-3.6"
	case Etcd35:
		return "etcd-3.5"
	case Baseline:
		return "baseline"
	case LastRelease:
		return "last-release"
	}
	return "troupe"
}

// BinaryPath gives the program of a kind, built when necessary.
func BinaryPath(k Kind) (string, error) {
	if k == Baseline {
		return exec.LookPath(os.Getenv("TROUPE_BASELINE_BINARY"))
	}
	if k == LastRelease {
		return lastReleasePath()
	}
	if k != Troupe {
		return PeerPath(k.String())
	}
	return troupePath()
}

var troupePath = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("TROUPE_TEST_BINARY"); path != "" {
		return path, nil
	}
	return BuildWithMistake(os.Getenv("TROUPE_TEST_MISTAKE"))
})

// EtcdStandsIn reports whether etcd runs in the place of troupe, which proves the tests themselves.
func EtcdStandsIn() bool {
	return filepath.Base(os.Getenv("TROUPE_TEST_BINARY")) == "etcd"
}

// TroupeOnly skips a test of something that etcd does not promise.
func TroupeOnly(t testing.TB, why string) {
	t.Helper()
	if EtcdStandsIn() {
		t.Skipf("only troupe promises this: %s", why)
	}
}
