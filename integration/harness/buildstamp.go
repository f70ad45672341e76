package harness

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// buildOnce calls build unless the program at path was built with this stamp. go build takes a second to find that
// there is nothing to do, which every package of process tests would pay.
func buildOnce(path string, stamp []byte, build func() error) error {
	stampPath := path + ".stamp"
	last, stampErr := os.ReadFile(stampPath)
	_, programErr := os.Stat(path)
	if stampErr == nil && programErr == nil && bytes.Equal(last, stamp) {
		return nil
	}
	if err := os.RemoveAll(stampPath); err != nil {
		return err
	}
	if err := build(); err != nil {
		return err
	}
	return os.WriteFile(stampPath, stamp, 0o600)
}

// buildStamp identifies this run of go test and the state of the product's sources.
//
// Listing the sources also makes them inputs of the test. go test reuses a result until a file or directory that the
// test process opened changes, and does not see what a child process compiles.
func buildStamp(root string) ([]byte, error) {
	state := fmt.Appendln(nil, os.Getppid(), runtime.Version(), os.Getenv("GOFLAGS"), os.Getenv("CGO_ENABLED"))
	root += string(filepath.Separator) // or the walk would not enter a root that is a symbolic link
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case path == root:
			return err
		case err != nil:
			return fs.SkipDir // removed meanwhile, or unreadable and so no source
		case entry.IsDir() && (strings.HasPrefix(entry.Name(), ".") ||
			slices.Contains([]string{"integration", "docs", "dist", "testdata"}, entry.Name())):
			return fs.SkipDir
		}
		if info, err := entry.Info(); err == nil && !info.IsDir() {
			state = fmt.Appendln(state, path, info.Size(), info.ModTime().UnixNano())
		}
		return nil
	})
	sum := sha256.Sum256(state)
	return sum[:], err
}
