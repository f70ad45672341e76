package harness

import (
	"os"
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

// BuildTroupeCtl is TroupeCtlPath for TestMain.
func BuildTroupeCtl() (string, error) { return troupeCtlPath() }

var troupeCtlPath = sync.OnceValues(func() (string, error) {
	path := os.Getenv("TROUPE_TEST_CTL")
	if path != "" {
		return path, nil
	}
	return buildCommand("troupectl")
})
