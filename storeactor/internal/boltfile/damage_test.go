package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// smallFile keeps bbolt from growing a file by 16 MiB at once.
var smallFile = Options{NoSync: true, AddressBytes: 4 << 20}

func revisionKey(n int) []byte {
	return schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(n)})
}

// churn commits 40 new revisions, deletes some old ones, and changes two other buckets.
func churn(t *testing.T, f *File, round int) {
	t.Helper()
	random := rand.New(rand.NewPCG(uint64(round), 1))
	writes := []proto.BucketWrite{{Bucket: proto.BucketMeta, Key: []byte("round"), Value: fmt.Append(nil, "r=", round)}}
	for n := 40 * round; n < 40*(round+1); n++ {
		value := bytes.Repeat(fmt.Appendf(nil, "<%d>", n), random.IntN(2<<random.IntN(10)))
		writes = append(writes,
			proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(n), Value: value},
			proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(random.IntN(3*n + 1)), Delete: true},
			proto.BucketWrite{Bucket: proto.BucketLease, Key: fmt.Append(nil, random.IntN(300)),
				Value: []byte("a lease")[:random.IntN(8)], Delete: n%4 == 0})
	}
	noError(t, dbfile.Commit(f.Begin, writes...))
}

func bytesOf(t *testing.T, f *File) []byte {
	t.Helper()
	content := make([]byte, f.Sizes().Total)
	_, err := f.generation.file.ReadAt(content, 0)
	noError(t, err)
	return content
}

func fileWith(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	noError(t, os.WriteFile(path, content, fileMode))
	return path
}

// recordsIn maps "bucket/key" to the value.
func recordsIn(f *File) (map[string]string, error) {
	v, err := f.View()
	if err != nil {
		return nil, err
	}
	defer v.Release()
	records := map[string]string{}
	for _, name := range dbfile.Buckets {
		err = errors.Join(err, v.Scan(name, nil, nil, func(key, value []byte) bool {
			records[string(name)+"/"+string(key)] = string(value)
			return true
		}))
	}
	return records, err
}

func recordsAt(path string) (map[string]string, error) {
	f, err := Open(path, smallFile)
	if err != nil {
		return nil, err
	}
	records, err := recordsIn(f)
	return records, errors.Join(err, f.Close())
}

func lookUp(f *File, keys map[string]string) (map[string]string, error) {
	v, err := f.View()
	if err != nil {
		return nil, err
	}
	defer v.Release()
	records := map[string]string{}
	for name := range keys {
		bucket, key, _ := strings.Cut(name, "/")
		value, found, err := v.Append(nil, proto.Bucket(bucket), []byte(key))
		if err != nil {
			return nil, err
		}
		if found {
			records[name] = string(value)
		}
	}
	return records, nil
}

func checkedBytes(f *File) ([]byte, error) {
	v, err := f.openView()
	if err != nil {
		return nil, err
	}
	defer v.Release()
	image, err := v.Image()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(v.Checked(image, image.Size()), 0, image.Size()))
}

func noPause(time.Duration) error { return nil }

// drawFault returns bytes to write over a file, and their place. history has the file after each commit.
func drawFault(random *rand.Rand, history [][]byte) ([]byte, int) {
	now, size := history[len(history)-1], os.Getpagesize()
	page := func(of []byte) int { return (2 + random.IntN(len(of)/size-2)) * size }
	switch at := page(now); random.IntN(5) {
	case 0, 1: // half of them in the page's header and elements
		at += random.IntN([]int{64, size}[random.IntN(2)])
		return []byte{now[at] ^ 1<<random.IntN(8)}, at
	case 2:
		return make([]byte, 512), at + 512*random.IntN(size/512)
	case 3:
		return now[page(now):][:size], at
	default:
		old := history[random.IntN(len(history)-1)]
		at = page(old)
		return old[at:][:size], at
	}
}

func TestDamage_EveryWayToReadGivesTheRightRecordsOrAnError(t *testing.T) {
	sound := openTestFile(t, smallFile)
	var history [][]byte
	for round := range 6 {
		churn(t, sound, round)
		history = append(history, bytesOf(t, sound))
	}
	want, err := recordsIn(sound)
	noError(t, err)
	for name, read := range map[string]func(*testing.T, *File) (map[string]string, error){
		"scan":   func(_ *testing.T, f *File) (map[string]string, error) { return recordsIn(f) },
		"lookup": func(_ *testing.T, f *File) (map[string]string, error) { return lookUp(f, want) },
		"start": func(t *testing.T, f *File) (map[string]string, error) {
			noError(t, f.Close())
			return recordsAt(f.path)
		},
		"copy": func(t *testing.T, f *File) (map[string]string, error) {
			copied, err := checkedBytes(f)
			if err != nil {
				return nil, err
			}
			records, err := recordsAt(fileWith(t, copied))
			noError(t, err)
			return records, nil
		},
		"scrub": func(t *testing.T, f *File) (map[string]string, error) {
			if err := f.Scrub(noPause); err != nil {
				return nil, err
			}
			records, err := lookUp(f, want)
			noError(t, err)
			return records, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			const faults = 60
			random, found := rand.New(rand.NewPCG(7, 7)), 0
			for range faults {
				f, err := Open(fileWith(t, history[len(history)-1]), smallFile)
				noError(t, err)
				fault, at := drawFault(random, history)
				_, err = f.generation.file.WriteAt(fault, int64(at))
				noError(t, err)
				if got, err := read(t, f); errors.Is(err, dbfile.ErrDamaged) {
					found++
				} else if err != nil || !maps.Equal(got, want) {
					t.Errorf("%d bytes at %d: wrong records, %v", len(fault), at, err)
				}
				noError(t, f.Close())
			}
			if found < faults/5 || found == faults {
				t.Errorf("%d of %d faults count as damage; about half are in unused bytes", found, faults)
			}
		})
	}
}

func TestDamage_ALostCommitOrATruncationEndsAllUse(t *testing.T) {
	page := int64(os.Getpagesize())
	for name, spoil := range map[string]func(f *os.File, before []byte) error{
		"emptied":    func(f *os.File, _ []byte) error { return f.Truncate(0) },
		"one page":   func(f *os.File, _ []byte) error { return f.Truncate(page) },
		"only metas": func(f *os.File, _ []byte) error { return f.Truncate(2 * page) },
		"stale metas": func(f *os.File, before []byte) error {
			_, err := f.WriteAt(before[:2*page], 0)
			return err
		},
	} {
		f, reports := openTestFile(t, smallFile), 0
		f.OnDamage(func(error) { reports++ })
		churn(t, f, 0)
		before := bytesOf(t, f)
		churn(t, f, 1)
		noError(t, spoil(f.generation.file, before))
		_, writing := f.Begin()
		_, reading := recordsIn(f)
		if !errors.Is(writing, dbfile.ErrDamaged) || !errors.Is(reading, dbfile.ErrDamaged) || reports != 1 {
			t.Errorf("%s: %v; %v; %d reports", name, writing, reading, reports)
		}
	}
}

// pageScale makes a fixture fill as many pages as it does with pages of 4 KiB.
var pageScale = os.Getpagesize() / 4096

func TestDamage_NoFalseAlarmWhileWritesGoOn(t *testing.T) {
	f, round := openTestFile(t, Options{NoSync: true}), 0
	write := func(time.Duration) error {
		churn(t, f, round)
		round++
		return nil
	}
	noError(t, f.Scrub(noPause))
	for range 100 * pageScale {
		noError(t, write(0))
	}
	before := round
	noError(t, f.Scrub(write))
	if round < before+3 {
		t.Errorf("the scrub took only %d steps", round-before+1)
	}
	copied, err := checkedBytes(f)
	noError(t, err)
	_, err = recordsAt(fileWith(t, copied))
	noError(t, err)

	last := proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(1e6), Value: []byte("last")}
	noError(t, dbfile.Commit(f.Begin, last))
	_, err = f.generation.file.WriteAt([]byte("lost"), int64(bytes.Index(bytesOf(t, f), []byte("last"))))
	noError(t, err)
	if err := f.Scrub(noPause); !errors.Is(err, dbfile.ErrDamaged) {
		t.Errorf("the scrub does not reach the last record: %v", err)
	}
}

func TestScrub_TellsALossOnTheDiskFromOneInTheCache(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("direct reads need Linux")
	}
	options, disk := smallFile, ""
	options.OpenFile = func(path string, flags int, mode os.FileMode) (*os.File, error) {
		if disk != "" {
			return os.Open(disk)
		}
		return os.OpenFile(path, flags, mode)
	}
	f := openTestFile(t, options)
	churn(t, f, 0)
	disk = fileWith(t, bytes.ReplaceAll(bytesOf(t, f), []byte("r=0"), []byte("r=1")))
	if err := f.Scrub(noPause); !errors.Is(err, dbfile.ErrOnlyCached) || f.Damage() != nil {
		t.Errorf("scrub: %v; damage: %v", err, f.Damage())
	}
}

// mustNoticeAChangedByte fails unless the file is sealed.
func mustNoticeAChangedByte(t *testing.T, content []byte) {
	t.Helper()
	_, err := recordsAt(fileWith(t, bytes.ReplaceAll(content, []byte("a lease"), []byte("a least"))))
	if !errors.Is(err, dbfile.ErrDamaged) || !strings.Contains(err.Error(), "of bucket lease do not") {
		t.Errorf("a changed lease: %v", err)
	}
}

func TestSeal_AnotherProgramMayChangeTheRecords(t *testing.T) {
	ours := openTestFile(t, smallFile)
	churn(t, ours, 0)
	snapshot, err := checkedBytes(ours)
	noError(t, err)
	for i, content := range slices.Repeat([][]byte{bytesOf(t, ours), snapshot}, 6) {
		path, commits := fileWith(t, content), 1+i/4
		db, err := bbolt.Open(path, fileMode, &bbolt.Options{NoSync: true, NoFreelistSync: i%4 < 2})
		noError(t, err)
		for n := range commits {
			noError(t, db.Update(func(tx *bbolt.Tx) error { return tx.Bucket([]byte("key")).Put(revisionKey(40+n), nil) }))
		}
		var theirSnapshot bytes.Buffer
		noError(t, db.View(func(tx *bbolt.Tx) error {
			_, err := tx.WriteTo(&theirSnapshot)
			return err
		}))
		noError(t, db.Close())
		for _, path := range []string{path, fileWith(t, theirSnapshot.Bytes())} {
			f, err := Open(path, smallFile)
			noError(t, err)
			churn(t, f, 2)
			mustNoticeAChangedByte(t, bytesOf(t, f))
			noError(t, f.Close())
		}
	}
}

func TestSeal_OutlivesCommitsThatChangeNoRecord(t *testing.T) {
	f := openTestFile(t, smallFile)
	churn(t, f, 0)
	noError(t, dbfile.Commit(f.Begin))
	mustNoticeAChangedByte(t, bytesOf(t, f))
	w, err := checkPages(f.generation.file, nil)
	noError(t, err)
	noError(t, w.storeFreelist(f.path, smallFile))
	content, err := os.ReadFile(f.path)
	noError(t, err)
	mustNoticeAChangedByte(t, content)
}

func TestSeal_AnOldSealIsNotTakenForAnotherProgram(t *testing.T) {
	f := openTestFile(t, smallFile)
	var seals [][]byte
	for round := range 3 {
		churn(t, f, round)
		seals = append(seals, binary.LittleEndian.AppendUint64(nil, uint64(f.lastManifest().seal)))
	}
	stale := bytes.ReplaceAll(bytesOf(t, f), seals[2], seals[0])
	if _, err := recordsAt(fileWith(t, stale)); !errors.Is(err, dbfile.ErrDamaged) {
		t.Errorf("got %v", err)
	}
}

// A commit ends with measure, and a file can lose its headers during the syncs before that.
func TestMeasure_ReportsATruncatedFileAsDamage(t *testing.T) {
	f, err := Open(filepath.Join(t.TempDir(), "db"), smallFile)
	noError(t, err)
	defer func() { _ = f.Close() }()
	noError(t, os.Truncate(f.path, 0))
	err = f.measure()
	if !errors.Is(err, dbfile.ErrDamaged) || f.Damage() == nil {
		t.Fatalf("got %v, and the database has noted %v; want damage in both", err, f.Damage())
	}
}
