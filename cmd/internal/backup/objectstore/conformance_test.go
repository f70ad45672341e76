package objectstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/s3test"
)

func TestMain(m *testing.M) {
	s3test.ClearEnv()
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a store that has the test servers' keys and retries without delay.
func open(t *testing.T, url string) objectstore.Store {
	t.Helper()
	return openWith(t, url, s3test.CredentialsFile(t))
}

func openWith(t *testing.T, url, credentials string) objectstore.Store {
	t.Helper()
	s, err := objectstore.Open(url, credentials)
	must(t, err)
	objectstore.SetTimes(s, time.Minute, time.Millisecond)
	return s
}

// list returns a sorted listing, with entries such as "dir/" and "object:SIZE".
func list(t *testing.T, s objectstore.Store, dir string) (string, error) {
	var entries []string
	err := s.List(t.Context(), objectstore.Range{Dir: dir}, func(item objectstore.Item) {
		if item.Dir {
			entries = append(entries, item.Name+"/")
		} else {
			entries = append(entries, fmt.Sprintf("%s:%d", item.Name, item.Bytes))
		}
	})
	slices.Sort(entries)
	return strings.Join(entries, " "), err
}

func wantList(t *testing.T, s objectstore.Store, dir, want string) {
	t.Helper()
	if got, err := list(t, s, dir); err != nil || got != want {
		t.Fatalf("List(%q) = %q, %v; want %q", dir, got, err, want)
	}
}

func wantObject(t *testing.T, s objectstore.Store, name string, limit int64, want []byte) {
	t.Helper()
	if got, err := s.Read(t.Context(), name, limit); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("Read(%q, %d) = %.20q (%d bytes), %v; want %.20q (%d)", name, limit, got, len(got), err, want, len(want))
	}
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func TestConformance(t *testing.T) {
	t.Parallel()
	directory := func(t *testing.T) objectstore.Store { return open(t, filepath.Join(t.TempDir(), "new", "top")) }
	for name, newStore := range map[string]func(*testing.T) objectstore.Store{
		"memory":    func(*testing.T) objectstore.Store { return &storetest.Memory{} },
		"directory": directory,
		"directory without links": func(t *testing.T) objectstore.Store {
			s := directory(t)
			objectstore.SetLink(s, func(_, _ string) error { return errors.ErrUnsupported })
			return s
		},
		"fake": func(t *testing.T) objectstore.Store { return open(t, s3test.NewFake(t).URL("")) },
		"fake with a prefix and small pages": func(t *testing.T) objectstore.Store {
			f := s3test.NewFake(t)
			f.Set(s3test.Behavior{PageSize: 2})
			for _, key := range []string{"some/prefix/", "some/prefix2/a", "some/other"} {
				f.SetObject(key, []byte{})
			}
			return open(t, f.URL("some/prefix/"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conform(t, newStore, 10)
		})
	}
}

// conform checks the contract of Store. newStore returns an empty one.
func conform(t *testing.T, newStore func(*testing.T) objectstore.Store, races int) {
	for name, check := range map[string]func(*testing.T, objectstore.Store){
		"read": conformRead, "list": conformList, "list between": conformListBetween, "delete": conformDelete,
		"race": func(t *testing.T, s objectstore.Store) { conformRace(t, s, races) },
	} {
		t.Run(name, func(t *testing.T) { check(t, newStore(t)) })
	}
}

func conformRead(t *testing.T, s objectstore.Store) {
	for _, size := range []int{0, 1, 100, 8<<20 + 1} {
		name, data := fmt.Sprint("a/b/", size), randomBytes(size)
		must(t, s.Create(t.Context(), name, data))
		for _, again := range [][]byte{data[:min(size, 100)], []byte("other")} {
			if err := s.Create(t.Context(), name, again); !errors.Is(err, objectstore.ErrExists) {
				t.Fatalf("second Create(%s): %v", name, err)
			}
		}
		for _, limit := range []int64{0, 1, 99, 100, 101, math.MaxInt64} {
			wantObject(t, s, name, limit, data[:min(int64(size), limit)])
		}
	}
	for _, name := range []string{"absent", "a/b/absent", "absent/b"} {
		for _, limit := range []int64{0, 10} {
			if _, err := s.Read(t.Context(), name, limit); !errors.Is(err, objectstore.ErrNotFound) {
				t.Errorf("Read(%s, %d): %v", name, limit, err)
			}
		}
	}
}

func conformListBetween(t *testing.T, s objectstore.Store) {
	for _, name := range []string{"a/1", "a/2", "a/3", "a/4", "a/5", "a/6", "a/7", "b/4"} {
		must(t, s.Create(t.Context(), name, nil))
	}
	for bounds, want := range map[[2]string]string{
		{"", ""}: "1234567", {"2", ""}: "34567", {"", "4"}: "123", {"1", "7"}: "23456", {"7", ""}: "", {"3", "4"}: "",
	} {
		var names []string
		r := objectstore.Range{Dir: "a", After: bounds[0], Before: bounds[1]}
		must(t, s.List(t.Context(), r, func(item objectstore.Item) { names = append(names, item.Name) }))
		if slices.Sort(names); strings.Join(names, "") != want {
			t.Errorf("between %q: got %q, want %s", bounds, names, want)
		}
	}
}

func conformList(t *testing.T, s objectstore.Store) {
	wantList(t, s, "", "")
	for _, name := range []string{"top", "a/1", "a/22", "a/b/c/1", "a/b/2", "a/d/1", "ab/1", "a-/1", "a/é +%&=?"} {
		must(t, s.Create(t.Context(), name, []byte(name)))
	}
	wantList(t, s, "", "a-/ a/ ab/ top:3")
	wantList(t, s, "a", "1:3 22:4 b/ d/ é +%&=?:10")
	wantList(t, s, "a/b", "2:5 c/")
	wantList(t, s, "absent/too", "")
	wantObject(t, s, "a/é +%&=?", 2, []byte("a/"))
}

func conformDelete(t *testing.T, s objectstore.Store) {
	must(t, s.Delete(t.Context(), "a/1"))
	must(t, s.Create(t.Context(), "a/1", []byte("old")))
	must(t, s.Create(t.Context(), "a/2", []byte("stays")))
	for range 2 {
		must(t, s.Delete(t.Context(), "a/1"))
	}
	if _, err := s.Read(t.Context(), "a/1", 10); !errors.Is(err, objectstore.ErrNotFound) {
		t.Fatalf("Read after Delete: %v", err)
	}
	wantList(t, s, "a", "2:5")
	must(t, s.Create(t.Context(), "a/1", []byte("new")))
	wantObject(t, s, "a/1", 10, []byte("new"))
}

func conformRace(t *testing.T, s objectstore.Store, races int) {
	content := func(writer int) []byte { return bytes.Repeat([]byte{byte(writer)}, 1000) }
	for round := range races {
		name := fmt.Sprint("race/", round)
		results := make([]error, 4)
		var writers sync.WaitGroup
		for i := range results {
			writers.Go(func() { results[i] = s.Create(t.Context(), name, content(i)) })
		}
		writers.Wait()
		winner := slices.Index(results, nil)
		for i, err := range results {
			if winner < 0 || i != winner && !errors.Is(err, objectstore.ErrExists) {
				t.Fatalf("%s needs one winner: %v", name, results)
			}
		}
		wantObject(t, s, name, 2000, content(winner))
	}
}
