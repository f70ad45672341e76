package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// testLoader keeps a checksum of each record.
type testLoader struct {
	mu      sync.Mutex
	records map[string]uint32
	calls   int
}

func newTestLoader() Loader { return &testLoader{} }

func (l *testLoader) Part() func(key, value []byte, offset int64) {
	if l.records == nil {
		l.records = map[string]uint32{}
	}
	return func(key, value []byte, _ int64) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.records[string(key)] = crc32.ChecksumIEEE(value)
		l.calls++
	}
}

func (l *testLoader) Accepts(dbfile.FileView) bool { return true }

// mustEqual fails unless the loader got each record of the key bucket once.
func (l *testLoader) mustEqual(t *testing.T, f *File) {
	t.Helper()
	view, err := f.View()
	noError(t, err)
	defer view.Release()
	want := map[string]uint32{}
	noError(t, view.Scan(proto.BucketKey, nil, nil, func(key, value []byte) bool {
		want[string(key)] = crc32.ChecksumIEEE(value)
		return true
	}))
	if l.calls != len(want) || !maps.Equal(l.records, want) {
		t.Fatalf("the loader got %d records, or wrong ones; the database has %d", l.calls, len(want))
	}
}

// testPageSize is the smallest, so that a long freelist needs a small file.
const testPageSize = boltPageSizeMin

// writeDatabase stores values of these sizes in one commit, and in another deletes those that remove selects.
func writeDatabase(t *testing.T, sizes []int, remove func(i int) bool) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, fileMode, &bbolt.Options{PageSize: testPageSize, NoFreelistSync: true, NoSync: true,
		NoGrowSync: true, InitialMmapSize: 128 << 20})
	noError(t, err)
	key := func(i int) []byte { return fmt.Appendf(nil, "%08d", i) }
	noError(t, db.Update(func(tx *bbolt.Tx) error {
		for _, name := range dbfile.Buckets {
			_, err := tx.CreateBucket([]byte(name))
			noError(t, err)
		}
		for i, size := range sizes {
			noError(t, tx.Bucket([]byte(proto.BucketKey)).Put(key(i), bytes.Repeat([]byte{byte(i)}, size)))
		}
		return nil
	}))
	if remove != nil {
		noError(t, db.Update(func(tx *bbolt.Tx) error {
			for i := range sizes {
				if remove(i) {
					noError(t, tx.Bucket([]byte(proto.BucketKey)).Delete(key(i)))
				}
			}
			return nil
		}))
	}
	noError(t, db.Close())
	return path
}

// largeSizes fill a database whose freelist is stored. Some values are longer than a span.
func largeSizes() []int {
	sizes := slices.Repeat([]int{100, 300, 2500, 10_000, 40_000}, 300)
	return append(sizes, gapBytesMax+1, 2*spanBytesMax, 1)
}

func metaOf(t *testing.T, path string) boltMeta {
	t.Helper()
	f, err := os.Open(path)
	noError(t, err)
	defer f.Close()
	meta, _, _ := newestBoltMeta(f, 1<<20)
	return meta
}

// mustPassBboltCheck fails if a page is both free and used, or neither.
func mustPassBboltCheck(t *testing.T, f *File) {
	t.Helper()
	noError(t, f.generation.db.View(func(tx *bbolt.Tx) (first error) {
		for err := range tx.Check() {
			if first == nil {
				first = err
			}
		}
		return first
	}))
}

func TestOpen_StoresAFreelistThatBboltAccepts(t *testing.T) {
	for name, c := range map[string]struct {
		sizes  []int
		remove func(int) bool
	}{
		"scattered free pages":    {sizes: largeSizes(), remove: func(i int) bool { return i%50 < 20 }},
		"more than 65,535 free":   {sizes: []int{1, 1, 1, 65 << 20}, remove: func(i int) bool { return i == 3 }},
		"hardly any page is free": {sizes: largeSizes()},
	} {
		t.Run(name, func(t *testing.T) {
			path := writeDatabase(t, c.sizes, c.remove)
			before := metaOf(t, path)
			for range 2 { // the second start finds the list of the first
				f, err := Open(path, Options{NoSync: true, NewLoader: newTestLoader})
				noError(t, err)
				meta := metaOf(t, path)
				if meta.freelist == boltNoFreelist || meta.transaction != before.transaction+1 {
					t.Fatalf("freelist %d in transaction %d, after %d", meta.freelist, meta.transaction, before.transaction)
				}
				f.TakeLoader().(*testLoader).mustEqual(t, f)
				mustPassBboltCheck(t, f)
				noError(t, f.Close())
			}
			f, err := Open(path, Options{NoSync: true, NewLoader: newTestLoader})
			noError(t, err)
			putRecords(t, f.Begin, 1)
			if f.TakeLoader() != nil || metaOf(t, path).freelist != boltNoFreelist {
				t.Error("the loader or the freelist has outlived a commit")
			}
			mustPassBboltCheck(t, f)
			noError(t, f.Close())
		})
	}
}

func TestStoreFreelist_ExtendsADatabaseWithoutConsecutiveFreePages(t *testing.T) {
	path := writeDatabase(t, []int{1, 1, 1, 1 << 20}, func(i int) bool { return i == 3 })
	file, err := os.Open(path)
	noError(t, err)
	defer file.Close()
	w, err := checkPages(file, nil)
	noError(t, err)
	end, free := w.meta.pages, 0
	for id := uint64(2); id < end; id++ {
		if id%2 == 0 || id == end-1 {
			_ = w.claim(id)
		} else if w.isFree(id) {
			free++
		}
	}
	noError(t, w.storeFreelist(path, Options{}))
	f, err := Open(path, Options{NoSync: true})
	noError(t, err)
	defer func() { noError(t, f.Close()) }()
	if meta, got := metaOf(t, path), f.generation.db.Stats().FreePageN; meta.freelist != end || got != free {
		t.Errorf("%d free pages listed on page %d, want %d on page %d", got, meta.freelist, free, end)
	}
	putRecords(t, f.Begin, 100)
	_, err = checkPages(file, nil)
	noError(t, err)
}

// A crash while the freelist is stored leaves the list without a meta page, or with a torn one.
func TestOpen_SurvivesACrashWhileStoringTheFreelist(t *testing.T) {
	path := writeDatabase(t, largeSizes(), func(i int) bool { return i%50 < 20 })
	old, err := os.ReadFile(path)
	noError(t, err)
	var want map[string]uint32
	for _, written := range []int{0, boltMetaOffset + 40, boltMetaOffset + boltChecksumFrom} {
		f, err := Open(path, Options{NoSync: true, NewLoader: newTestLoader})
		noError(t, err)
		got := f.TakeLoader().(*testLoader).records
		if want == nil {
			want = got
		}
		mustPassBboltCheck(t, f)
		at := int(metaOf(t, path).transaction%2)*testPageSize + written
		_, err = f.generation.file.WriteAt(old[at:at-written+testPageSize], int64(at))
		noError(t, errors.Join(err, f.Close()))
		if !maps.Equal(got, want) || metaOf(t, path).freelist != boltNoFreelist {
			t.Fatalf("%d bytes of the meta page: %d of %d records, or the list counts", written, len(got), len(want))
		}
	}
	f, err := Open(path, Options{NoSync: true, NewLoader: newTestLoader})
	noError(t, err)
	f.TakeLoader().(*testLoader).mustEqual(t, f)
	noError(t, f.Close())
}

func TestOpen_NamesTheFirstDamagedLeafAndWritesNothing(t *testing.T) {
	path := writeDatabase(t, slices.Repeat([]int{400}, 10_000), nil)
	content, err := os.ReadFile(path)
	noError(t, err)
	first := 0
	for id := 500; id < 4900; id += 1100 { // each in a span of its own
		if page := content[id*testPageSize:]; binary.LittleEndian.Uint16(page[8:]) == boltLeafPage {
			clear(page[:testPageSize])
			if first == 0 {
				first = id
			}
		}
	}
	noError(t, os.WriteFile(path, content, fileMode))
	_, err = Open(path, Options{NoSync: true, NewLoader: newTestLoader})
	if !errors.Is(err, dbfile.ErrDamaged) || !strings.Contains(err.Error(), fmt.Sprintf("page %d ", first)) {
		t.Errorf("page %d is damaged: %v", first, err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, content) {
		t.Errorf("the database was changed (%v)", err)
	}
}

func TestInstall_PassesTheSnapshotToANewLoader(t *testing.T) {
	f, err := Open(filepath.Join(t.TempDir(), "db"), Options{NoSync: true, NewLoader: newTestLoader})
	noError(t, err)
	defer func() { noError(t, f.Close()) }()
	noError(t, f.Install(writeDatabase(t, largeSizes(), nil), func(dbfile.File) error { return nil }))
	f.TakeLoader().(*testLoader).mustEqual(t, f)
	mustPassBboltCheck(t, f)
}

// interruptedLoader runs a function between the check of the pages and the storing of the freelist.
type interruptedLoader struct {
	testLoader
	interrupt func()
}

func (l *interruptedLoader) Accepts(dbfile.FileView) bool {
	l.interrupt()
	return true
}

// A second process that waits for the lock gets it on the old file when the running member defragments or installs a
// snapshot. The path then names the member's new database.
func TestOpen_DoesNotWriteToADatabaseThatReplacedTheCheckedOne(t *testing.T) {
	path, replacement := writeDatabase(t, largeSizes(), nil), writeDatabase(t, []int{100}, nil)
	content, err := os.ReadFile(replacement)
	noError(t, err)
	running, err := Open(replacement, Options{NoSync: true})
	noError(t, err)
	defer func() { noError(t, running.Close()) }()
	_, err = Open(path, Options{NoSync: true, NewLoader: func() Loader {
		return &interruptedLoader{interrupt: func() { noError(t, os.Rename(replacement, path)) }}
	}})
	if !errors.Is(err, dbfile.ErrLocked) {
		t.Errorf("got %v, want ErrLocked", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, content) {
		t.Errorf("the running member's database was changed (%v)", err)
	}
}
