package objectstore_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"troupe/cmd/internal/backup/objectstore"
)

// tree returns everything below top with its mode.
func tree(t *testing.T, top string) string {
	var found []string
	must(t, fs.WalkDir(os.DirFS(top), ".", func(name string, entry fs.DirEntry, err error) error {
		must(t, err)
		info, err := entry.Info()
		if err == nil && name != "." {
			found = append(found, fmt.Sprintf("%s:%o", name, info.Mode().Perm()))
		}
		return err
	}))
	return strings.Join(found, " ")
}

func wantTree(t *testing.T, top, want string) {
	t.Helper()
	if got := tree(t, top); got != want {
		t.Fatalf("the files are %q, want %q", got, want)
	}
}

func TestDirectory_MakesAndRemovesOnlyWhatItMust(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	s := open(t, filepath.Join(parent, "top"))
	wantList(t, s, "a", "")
	if _, err := s.Read(t.Context(), "a/1", 1); !errors.Is(err, objectstore.ErrNotFound) {
		t.Fatal(err)
	}
	must(t, s.Delete(t.Context(), "a/1"))
	wantTree(t, parent, "")
	must(t, s.Create(t.Context(), "a/b/1", nil))
	must(t, s.Create(t.Context(), "a/2", nil))
	wantTree(t, parent, "top:700 top/a:700 top/a/2:600 top/a/b:700 top/a/b/1:600")
	must(t, s.Delete(t.Context(), "a/b/1"))
	wantTree(t, parent, "top:700 top/a:700 top/a/2:600")
	must(t, s.Delete(t.Context(), "a/2"))
	wantTree(t, parent, "top:700")
}

func TestDirectory_NamesStayInside(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	outside := filepath.Join(parent, "outside")
	must(t, os.WriteFile(outside, nil, 0o600))
	s := open(t, filepath.Join(parent, "top"))
	for _, name := range []string{"..", "../outside", "a/../../outside", outside, ".", "a//b", "a/", ".troupe-part-1"} {
		for _, err := range everyCall(t, s, name) {
			wantFailure(t, err, "not a valid name")
		}
	}
	wantTree(t, parent, "outside:600")
}

func TestDirectory_TopThatIsAFileIsNotEmpty(t *testing.T) {
	t.Parallel()
	wantFailures(t, open(t, writeFile(t, "")), "not a directory")
}

func TestDirectory_RemovesAbandonedFiles(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	for name, age := range map[string]time.Duration{
		".troupe-part-old": 2 * time.Hour, ".troupe-part-new": time.Minute, "foreign": 2 * time.Hour,
	} {
		must(t, os.WriteFile(filepath.Join(top, name), nil, 0o600))
		must(t, os.Chtimes(filepath.Join(top, name), time.Time{}, time.Now().Add(-age)))
	}
	s := open(t, top)
	wantList(t, s, "", "foreign:0")
	must(t, s.Create(t.Context(), "1", nil))
	wantTree(t, top, ".troupe-part-new:600 1:600 foreign:600")
}

func TestDirectory_WhatHappensAtTheLink(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		link func(from, to string) error
		want error
		tree string
	}{
		"a sweep took the file": {
			func(from, to string) error { return errors.Join(os.Remove(from), os.Link(from, to)) }, nil, "a:700 a/1:600",
		},
		"Delete took the directory": {
			func(from, to string) error { return errors.Join(os.Remove(filepath.Dir(to)), os.Link(from, to)) },
			nil, "a:700 a/1:600",
		},
		"NFS repeated the request": {
			func(from, to string) error { return errors.Join(os.Link(from, to), syscall.EEXIST) }, nil, "a:700 a/1:600",
		},
		"a rival won, without links": {
			func(_, to string) error { return errors.Join(os.WriteFile(to, nil, 0o400), syscall.EPERM) },
			objectstore.ErrExists, "a:700 a/1:400",
		},
		"the disk is full": {func(_, _ string) error { return syscall.ENOSPC }, syscall.ENOSPC, "a:700"},
	} {
		t.Run(name, func(t *testing.T) {
			top := t.TempDir()
			s := open(t, top)
			objectstore.SetLink(s, func(from, to string) error {
				objectstore.SetLink(s, os.Link)
				return c.link(from, to)
			})
			if err := s.Create(t.Context(), "a/1", []byte("data")); !errors.Is(err, c.want) {
				t.Fatalf("Create: %v, want %v", err, c.want)
			}
			wantTree(t, top, c.tree)
		})
	}
}

// A rival that has found the name free, and is about to rename its file, must not replace the winner's object.
func TestDirectory_WithoutLinksTheWinnerStopsOtherWriters(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	s := open(t, top)
	objectstore.SetLink(s, func(from, _ string) error {
		return errors.Join(os.WriteFile(from+"0", []byte("rival"), 0o600), syscall.EPERM)
	})
	must(t, s.Create(t.Context(), "1", []byte("data")))
	wantTree(t, top, "1:600")
}

func TestDirectory_DeleteDoesNotBreakCreate(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	var writers errgroup.Group
	for i := range 3 {
		s, name := open(t, top), fmt.Sprint("a/b/c/", i)
		writers.Go(func() (err error) {
			for round := 0; round < 30 && err == nil; round++ {
				err = errors.Join(s.Create(t.Context(), name, nil), s.Delete(t.Context(), name))
			}
			return err
		})
	}
	must(t, writers.Wait())
}

func TestDirectory_ListsSeveralBatchesAndSkipsSpecialFiles(t *testing.T) {
	t.Parallel()
	top, file := t.TempDir(), writeFile(t, "x")
	var want []string
	for i := range 1100 {
		must(t, os.Symlink(file, filepath.Join(top, fmt.Sprintf("%04d", i))))
		want = append(want, fmt.Sprintf("%04d:1", i))
	}
	must(t, syscall.Mkfifo(filepath.Join(top, "pipe"), 0o600))
	must(t, os.Symlink("absent", filepath.Join(top, "dangling")))
	s := open(t, top)
	wantList(t, s, "", strings.Join(want, " "))
	if _, err := s.Read(t.Context(), "pipe", 1); !errors.Is(err, objectstore.ErrNotFound) {
		t.Fatal(err)
	}
}
