// Package injected has mistakes that can be compiled into the daemon, to show that a test would notice them.
//
//	TROUPE_TEST_MISTAKE=lost-write go test -tags long ./integration/campaign/powercut   # must fail
package injected

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"troupe/integration/internal/history"
)

// Mistake replaces one piece of the daemon's source.
type Mistake struct {
	Name string
	// Breaks is the guarantee that the checker must find broken.
	Breaks history.Guarantee
	// file is relative to the module's root, and has the text right exactly once.
	file, right, wrong string
}

// Overlay writes the source with a mistake into dir, and returns the file for the flag -overlay of go build.
func Overlay(root, dir, name string) (string, error) {
	all := slices.Concat(Mistakes, unseen)
	i := slices.IndexFunc(all, func(m Mistake) bool { return m.Name == name })
	if i < 0 {
		return "", fmt.Errorf("integration/internal/injected has no mistake %q", name)
	}
	m := all[i]
	original := filepath.Join(root, m.file)
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(source), m.right); n != 1 {
		return "", fmt.Errorf("mistake %s: %s has %q %d times instead of once", name, m.file, m.right, n)
	}
	changed := filepath.Join(dir, name+".go")
	if err := os.WriteFile(changed, []byte(strings.Replace(string(source), m.right, m.wrong, 1)), 0o644); err != nil {
		return "", err
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {original: changed}})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name+".json")
	return path, os.WriteFile(path, overlay, 0o644)
}
