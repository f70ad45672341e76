package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Container is a directory that troupe takes for its cgroup of version 2. It needs no root, and nothing enforces it.
type Container struct{ dir string }

// NewContainer returns a container with a memory limit of so many bytes.
func NewContainer(t testing.TB, bytes int64) Container {
	t.Helper()
	c := Container{t.TempDir()}
	c.Resize(t, bytes)
	c.write(t, "memory.stat", "")
	return c
}

// Env returns the Options.Env of a server that runs in the container.
func (c Container) Env() []string { return []string{"TEST_TROUPE_CGROUP=" + c.dir} }

// Resize changes the memory limit.
func (c Container) Resize(t testing.TB, bytes int64) {
	t.Helper()
	c.write(t, "memory.max", fmt.Sprintln(bytes))
}

func (c Container) write(t testing.TB, name, text string) {
	t.Helper()
	draft := filepath.Join(c.dir, "draft")
	err := os.WriteFile(draft, []byte(text), 0o644)
	if err == nil {
		err = os.Rename(draft, filepath.Join(c.dir, name))
	}
	if err != nil {
		t.Fatal(err)
	}
}
