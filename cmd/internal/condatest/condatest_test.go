package condatest

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// slowInstaller fails if it runs twice, and leaves the program incomplete for a while.
const slowInstaller = `#!/bin/sh
mkdir "$5" "$5/bin" && : >"$5/bin/tool" && sleep 0.1 && printf complete >"$5/bin/tool"
`

func TestInstall_ParallelCallersWaitForOneInstallation(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CACHE_HOME", "")
	t.Setenv("PATH", home+":"+os.Getenv("PATH"))
	if err := os.WriteFile(filepath.Join(home, "micromamba"), []byte(slowInstaller), 0o700); err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			path, err := Install(t.Context(), "folder", "package", "tool")
			if err != nil {
				t.Error(err)
				return
			}
			if text, err := os.ReadFile(path); string(text) != "complete" {
				t.Errorf("the program holds %q: %v", text, err)
			}
		})
	}
	callers.Wait()
}
