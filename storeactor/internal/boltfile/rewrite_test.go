package boltfile

import (
	"bytes"
	"os"
	"testing"
	"time"
)

// No test can make a real sync fail without a disk of its own. The file's time shows that the page was written.
func TestOpen_WritesTheLastMetaPageAgainAndChangesNoByte(t *testing.T) {
	path := writeDatabase(t, []int{10, 20}, func(int) bool { return false })
	long := time.Unix(1e9, 0)
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, long, long); err != nil {
		t.Fatal(err)
	}
	f, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if info, err := os.Stat(path); err != nil || info.ModTime().Equal(long) {
		t.Errorf("nothing was written: %v", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, before) {
		t.Errorf("the content has changed: %v", err)
	}
}
