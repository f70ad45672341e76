//go:build slow

package upgrade

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// pack archives dir, after deleting the spare WAL segments and the sockets in it.
func pack(t *testing.T, dir, path string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		spare := filepath.Ext(name) == ".tmp" && filepath.Base(name) != syncPointFile
		if err == nil && (spare || entry.Type() == fs.ModeSocket) {
			return os.Remove(name)
		}
		return err
	}))
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	must(t, archive.AddFS(os.DirFS(dir)))
	must(t, archive.Close())
	must(t, os.WriteFile(path, packed.Bytes(), 0o644))
}

// unpack extracts an archive into dir. Trailing zeros become a hole, which saves writing 64 MB per WAL segment.
func unpack(t *testing.T, path, dir string) {
	t.Helper()
	archive, err := zip.OpenReader(path)
	must(t, err)
	for _, file := range archive.File {
		if file.FileInfo().IsDir() {
			continue
		}
		data, err := fs.ReadFile(archive, file.Name)
		must(t, err)
		target := filepath.Join(dir, file.Name)
		must(t, os.MkdirAll(filepath.Dir(target), 0o700))
		must(t, os.WriteFile(target, bytes.TrimRight(data, "\x00"), 0o600))
		must(t, os.Truncate(target, int64(len(data))))
	}
	must(t, archive.Close())
}
