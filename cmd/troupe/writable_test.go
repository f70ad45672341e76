package main

import (
	"path/filepath"
	"testing"
)

func TestCheckWritable_KnowsANewDataDirectoryByAnyName(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for path, dataDir := range map[string]string{"d/audit": filepath.Join(root, "d"), root + "/d/audit": "d"} {
		if err := checkWritable(path, dataDir); err != nil {
			t.Errorf("%s in %s: %v", path, dataDir, err)
		}
	}
	if checkWritable("other/audit", "d") == nil {
		t.Error("a missing directory is accepted")
	}
}
