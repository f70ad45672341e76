//go:build long

package packaging

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// checkLinks fails for each link in the pages under dir whose file is not there.
func checkLinks(t *testing.T, dir string) {
	t.Helper()
	code, link := regexp.MustCompile("(?s)```.*?```"), regexp.MustCompile(`\]\(([^)#:]+)[#)]`)
	links := 0
	must(t, filepath.WalkDir(dir, func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(read(t, page), ""), -1) {
			links++
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), m[1])); err != nil {
				t.Errorf("%s has a dead link to %s", page, m[1])
			}
		}
		return nil
	}))
	if links == 0 {
		t.Errorf("no page under %s has a link", dir)
	}
}
