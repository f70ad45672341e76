package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

func indexRecord(index uint64) proto.BucketWrite {
	return proto.BucketWrite{
		Bucket: proto.BucketMeta, Key: schema.MetaConsistentIndex, Value: binary.BigEndian.AppendUint64(nil, index),
	}
}

// markedFile returns an open database at index 9, and its bytes at index 8. Revision n has the value "value-n;".
func markedFile(t *testing.T) (f *File, earlier []byte) {
	t.Helper()
	f = openTestFile(t, smallFile)
	noError(t, dbfile.Commit(f.Begin, indexRecord(8)))
	earlier = bytesOf(t, f)
	writes := []proto.BucketWrite{
		indexRecord(9), {Bucket: proto.BucketMeta, Key: []byte("other"), Value: []byte("value-m;")},
	}
	for n := range 500 {
		writes = append(writes,
			proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(n), Value: fmt.Appendf(nil, "value-%d;", n)},
			proto.BucketWrite{Bucket: proto.BucketLease, Key: fmt.Append(nil, n), Value: fmt.Appendf(nil, "lease-%d;", n)})
	}
	for n := range 500 * (pageScale - 1) { // so that the leases need a branch page
		writes = append(writes, proto.BucketWrite{Bucket: proto.BucketLease, Key: fmt.Append(nil, "0-", n)})
	}
	noError(t, dbfile.Commit(f.Begin, writes...))
	return f, earlier
}

// rot changes the first byte of each text in an open database.
func rot(t *testing.T, f *File, texts ...string) {
	t.Helper()
	for _, text := range texts {
		_, err := f.generation.file.WriteAt([]byte("?"), int64(bytes.Index(bytesOf(t, f), []byte(text))))
		noError(t, err)
	}
}

func foreignCommit(t *testing.T, path string, change func(*bbolt.Tx) error) {
	t.Helper()
	db, err := bbolt.Open(path, fileMode, &bbolt.Options{NoSync: true, NoFreelistSync: true})
	noError(t, err)
	noError(t, errors.Join(db.Update(change), db.Close()))
}

func foreignPut(tx *bbolt.Tx) error {
	return tx.Bucket([]byte("key")).Put(revisionKey(1000+tx.ID()%1000), []byte("foreign"))
}

// compacted returns the path of a copy as `bbolt compact` makes it.
func compacted(t *testing.T, path string) string {
	t.Helper()
	from, err := bbolt.Open(path, fileMode, &bbolt.Options{ReadOnly: true})
	noError(t, err)
	path = filepath.Join(t.TempDir(), "db")
	to, err := bbolt.Open(path, fileMode, &bbolt.Options{NoSync: true})
	noError(t, err)
	noError(t, errors.Join(bbolt.Compact(to, from, 0), from.Close(), to.Close()))
	return path
}

func openKnowing(path, evidence string) error {
	options := smallFile
	options.Evidence = evidence
	f, err := Open(path, options)
	if err != nil {
		return err
	}
	return f.Close()
}

func damageFinding(t *testing.T, err error) proto.Finding {
	t.Helper()
	finding, _ := proto.FindingOf(err)
	if !errors.Is(err, dbfile.ErrDamaged) || finding.Kind != proto.DatabaseDamaged || finding.File == "" ||
		len(finding.Evidence) > proto.EvidenceBytesMax {
		t.Fatalf("got %v with the finding %+v", err, finding)
	}
	return finding
}

// finders are the ways to meet damage.
var finders = map[string]func(*testing.T, *File) error{
	"start": func(t *testing.T, f *File) error { return openKnowing(fileWith(t, bytesOf(t, f)), "") },
	"scrub": func(_ *testing.T, f *File) error { return f.Scrub(noPause) },
	"scan": func(_ *testing.T, f *File) error {
		_, err := recordsIn(f)
		return err
	},
	"copy": func(_ *testing.T, f *File) error {
		_, err := checkedBytes(f)
		return err
	},
}

// launder lets other programs write to a database and then seals it, as troupe 0.5 would. None of that may help.
func launder(t *testing.T, content []byte, evidence string) (path string) {
	t.Helper()
	path = compacted(t, fileWith(t, content))
	foreignCommit(t, path, foreignPut)
	evidence = damageFinding(t, openKnowing(path, evidence)).Evidence
	f, err := Open(path, smallFile)
	noError(t, err)
	noError(t, errors.Join(dbfile.Commit(f.Begin, indexRecord(10)), f.Close()))
	before, err := os.ReadFile(path)
	noError(t, err)
	refusal := damageFinding(t, openKnowing(path, evidence))
	after, err := os.ReadFile(path)
	noError(t, err)
	unchanged := bytes.Equal(before, after)
	if refusal.Evidence != evidence || !strings.Contains(refusal.Reason, "member/findings") || !unchanged {
		t.Errorf("refused with %+v; the file is unchanged: %v", refusal, unchanged)
	}
	return path
}

func TestEvidence_HoldsForAsLongAsTheRecordIsThere(t *testing.T) {
	for name, find := range finders {
		for _, c := range []struct {
			text, place string
			bucket, key []byte
		}{
			{"value-77;", "revision 77", []byte("key"), revisionKey(77)},
			{"lease-77;", `bucket lease, key "77"`, []byte("lease"), []byte("77")},
		} {
			t.Run(name+"/"+string(c.bucket), func(t *testing.T) {
				f, _ := markedFile(t)
				rot(t, f, c.text)
				finding := damageFinding(t, find(t, f))
				if finding.Place != c.place {
					t.Errorf("the place is %q", finding.Place)
				}
				path := launder(t, bytesOf(t, f), finding.Evidence)
				foreignCommit(t, path, func(tx *bbolt.Tx) error { return tx.Bucket(c.bucket).Delete(c.key) })
				noError(t, openKnowing(path, finding.Evidence))
			})
		}
	}
}

func TestEvidence_OfUnlocatedDamageEndsOnlyWithAGoodCopy(t *testing.T) {
	var many []string
	for n := range 2 * evidenceRecordsMax {
		many = append(many, fmt.Sprintf("value-%d;", n))
	}
	for _, c := range []struct {
		finder string
		texts  []string
	}{
		{"start", []string{"value-1;", "value-2;"}},
		{"start", []string{"value-m;"}},
		{"scan", []string{"lease-1;", "lease-2;"}},
		{"scrub", many},
	} {
		f, earlier := markedFile(t)
		good := bytesOf(t, f)
		rot(t, f, c.texts...)
		evidence := damageFinding(t, finders[c.finder](t, f)).Evidence
		path := launder(t, bytesOf(t, f), evidence)
		foreignCommit(t, path, func(tx *bbolt.Tx) error { return tx.Bucket([]byte("key")).Delete(revisionKey(1)) })
		damageFinding(t, openKnowing(path, evidence))
		for _, replacement := range [][]byte{good, earlier, nil} {
			noError(t, openKnowing(fileWith(t, replacement), evidence))
		}
	}
}

func TestEvidence_ANewFindingKeepsTheOldRecord(t *testing.T) {
	f, _ := markedFile(t)
	rot(t, f, "value-1;")
	evidence := damageFinding(t, finders["start"](t, f)).Evidence
	f, err := Open(launder(t, bytesOf(t, f), evidence), smallFile)
	noError(t, err)
	rot(t, f, "value-2;")
	noError(t, f.Close())
	evidence = damageFinding(t, openKnowing(f.path, evidence)).Evidence
	foreignCommit(t, f.path, func(tx *bbolt.Tx) error { return tx.Bucket([]byte("key")).Delete(revisionKey(2)) })
	if place := damageFinding(t, openKnowing(f.path, evidence)).Place; place != "revision 1" {
		t.Errorf("the place is %q", place)
	}
}

func TestEvidence_HonoursTheNoteOfTheLastRelease(t *testing.T) {
	f, _ := markedFile(t)
	rot(t, f, "value-1;")
	w, _ := checkPages(f.generation.file, nil)
	path := fileWith(t, bytesOf(t, f))
	noError(t, os.WriteFile(path+refusalSuffix, fmt.Appendf(nil, "%x\n", w.sums()), fileMode))
	for range 3 {
		foreignCommit(t, path, func(*bbolt.Tx) error { return nil })
	}
	if place := damageFinding(t, openKnowing(path, "")).Place; place != "revision 1" {
		t.Errorf("the place is %q", place)
	}
	foreignCommit(t, path, func(tx *bbolt.Tx) error { return tx.Bucket([]byte("meta")).SetSequence(0) })
	evidence := damageFinding(t, openKnowing(path, "")).Evidence
	launder(t, bytesOf(t, f), evidence)
	good, _ := markedFile(t)
	noError(t, openKnowing(fileWith(t, bytesOf(t, good)), evidence))

	noError(t, errors.Join(os.Remove(path+refusalSuffix), os.Mkdir(path+refusalSuffix, 0o700)))
	if err := openKnowing(path, ""); err == nil || errors.Is(err, dbfile.ErrDamaged) {
		t.Errorf("a note that cannot be read: %v", err)
	}
}

func TestSeal_EmptyCommitsNeedNoPageAndKeepIt(t *testing.T) {
	f := openTestFile(t, smallFile)
	churn(t, f, 0)
	pages := bytesOf(t, f)[2*os.Getpagesize():]
	for range 4 {
		noError(t, dbfile.Commit(f.Begin))
		mustNoticeAChangedByte(t, bytesOf(t, f))
		snapshot, err := checkedBytes(f)
		noError(t, err)
		mustNoticeAChangedByte(t, snapshot)
	}
	if !bytes.Equal(pages, bytesOf(t, f)[2*os.Getpagesize():]) {
		t.Error("an empty commit has written a page")
	}
	path := fileWith(t, bytesOf(t, f))
	foreignCommit(t, path, foreignPut)
	noError(t, openKnowing(path, ""))
}

func TestSeal_TheCommitsOfACompactedCopyNeverMeetItsNumber(t *testing.T) {
	f := openTestFile(t, smallFile)
	for round := range 3 {
		churn(t, f, round)
	}
	path := compacted(t, fileWith(t, bytesOf(t, f)))
	for range 8 {
		foreignCommit(t, path, foreignPut)
		noError(t, openKnowing(path, ""))
	}
	// A start that is killed before its first seal.
	f, err := Open(path, smallFile)
	noError(t, err)
	for range 6 {
		noError(t, dbfile.Commit(f.Begin))
		noError(t, openKnowing(fileWith(t, bytesOf(t, f)), ""))
	}
	noError(t, f.Close())
}

func TestChecksumsMissing_OnlyAfterAnotherProgramHasChangedRecords(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	reopen := func(want bool, writes ...proto.BucketWrite) {
		t.Helper()
		f, err := Open(path, smallFile)
		noError(t, err)
		if f.ChecksumsMissing() != want {
			t.Errorf("missing: %v", !want)
		}
		noError(t, errors.Join(dbfile.Commit(f.Begin, writes...), f.Close()))
	}
	reopen(false)
	reopen(false, indexRecord(1))
	reopen(false)
	foreignCommit(t, path, foreignPut)
	reopen(true, indexRecord(2))
	reopen(false)
}
