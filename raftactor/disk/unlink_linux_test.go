package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestUnlink_ReturnsOnlyAFileThatNobodyElseUses(t *testing.T) {
	dir := t.TempDir()
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		t.Fatal(err)
	}
	trusted := system.Type == unix.EXT4_SUPER_MAGIC || system.Type == unix.XFS_SUPER_MAGIC
	for name, use := range map[string]func(path string) error{
		"unused":    func(string) error { return nil },
		"hard link": func(path string) error { return os.Link(path, path+".link") },
		"symbolic link": func(path string) error {
			return errors.Join(os.Rename(path, path+".moved"), os.Symlink(path+".moved", path))
		},
		"reader": func(path string) error {
			reader, err := os.Open(path)
			t.Cleanup(func() { _ = reader.Close() })
			return err
		},
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, []byte("data"), fileMode), use(path)); err != nil {
			t.Fatal(err)
		}
		file, err := OS().Unlink(path)
		if err != nil || (file != nil) != (trusted && name == "unused") {
			t.Errorf("%s: file %v, error %v", name, file, err)
		}
		if file != nil {
			if err := errors.Join(file.Truncate(1), file.Sync(Append), file.Close()); err != nil {
				t.Error(err)
			}
		}
		if _, err := OS().Unlink(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the second call returned %v", name, err)
		}
	}
}
