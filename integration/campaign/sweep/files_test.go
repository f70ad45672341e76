//go:build long

package sweep

import (
	"bytes"
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// fileKind is a file that a repair's case damages.
type fileKind string

const (
	database fileKind = "database"
	wal      fileKind = "wal"
)

// segmentBytesKept is enough for a series' records, and takes a start two reads.
const segmentBytesKept = 1<<20 + 1<<12

func (m *member) databasePath() string { return filepath.Join(m.Dir, "member", "snap", "db") }

func (m *member) segmentPath(t *testing.T) string {
	paths, err := filepath.Glob(filepath.Join(m.walDir, "0*.wal"))
	if err != nil || len(paths) != 1 {
		t.Fatalf("the segments of %s are %v: %v", m.name, paths, err)
	}
	return paths[0]
}

// trimSegment cuts off most of the preallocated zeros, whose reads would otherwise be most of the cases.
func (m *member) trimSegment(t *testing.T, ballast int) {
	kept := int64(ballast)*ballastBytes + segmentBytesKept
	file, err := os.OpenFile(m.segmentPath(t), os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	// A put that was sent again lies in the segment twice. The file's end bounds the loop.
	end := make([]byte, 1<<12)
	for ; ; kept += ballastBytes {
		_, err = file.ReadAt(end, kept-int64(len(end)))
		must(t, err)
		if len(bytes.Trim(end, "\x00")) == 0 {
			break
		}
	}
	must(t, file.Truncate(kept))
}

// commit is one of the two headers of a bbolt file.
type commit [80]byte

func (c commit) number() uint64 { return binary.NativeEndian.Uint64(c[64:]) }

// newestCommit returns zero for a file that is not there.
func newestCommit(path string) (newest commit) {
	file, err := os.Open(path)
	if err != nil {
		return newest
	}
	defer file.Close()
	for page := range 2 {
		var c commit
		if _, err := file.ReadAt(c[:], int64(page*os.Getpagesize())); err == nil && c.number() > newest.number() {
			newest = c
		}
	}
	return newest
}

// flipBits changes each copy of a text in a file, in place, and returns the file's new content.
func flipBits(t *testing.T, path, text string) []byte {
	content, err := os.ReadFile(path)
	must(t, err)
	if !bytes.Contains(content, []byte(text)) {
		t.Fatalf("%s lacks %q", path, text)
	}
	changed := []byte(text)
	changed[0] ^= 1
	content = bytes.ReplaceAll(content, []byte(text), changed)
	must(t, os.WriteFile(path, content, 0))
	return content
}

// holds reports whether some file under a directory has exactly that content.
func holds(t *testing.T, dir string, content []byte) (found bool) {
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || found {
			return nil //nolint:nilerr // the running member has deleted a file of its own
		}
		if info, err := entry.Info(); err == nil && info.Size() == int64(len(content)) {
			got, _ := os.ReadFile(path) // likewise
			found = bytes.Equal(got, content)
		}
		return nil
	}))
	return found
}

// repairs lists the directories in which repairs have set files aside.
func (m *member) repairs(t *testing.T) []string {
	dirs, err := filepath.Glob(filepath.Join(m.Dir, "damaged", "*"))
	must(t, err)
	return dirs
}
