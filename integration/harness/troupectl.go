package harness

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// TroupeCtlPath returns the troupectl binary of this source tree, and builds it when necessary.
func TroupeCtlPath(t testing.TB) string {
	t.Helper()
	path, err := troupeCtlPath()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var troupeCtlPath = sync.OnceValues(func() (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256([]byte(root))
	path := filepath.Join(cache, "troupe-"+hex.EncodeToString(sum[:8]), "troupectl")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	return path, withFileLock(path+".lock", func() error { return goBuild(root, path, "./cmd/troupectl") })
})
