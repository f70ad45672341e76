package data

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/findings"
	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

func store(t *testing.T, dir string, f proto.Finding) {
	t.Helper()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	must(t, findings.Update(disk.OS(), dir, func(l findings.List) findings.List { return l.With(f, at) }))
}

// hiddenDamage returns a directory with a changed member record, whose seal another program has voided since.
func hiddenDamage(t *testing.T) (dir string, found proto.Finding) {
	dir, _ = newDirectory(t, 12)
	path := dir + "/member/snap/db"
	content, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, bytes.ReplaceAll(content, []byte(`"name":"m"`), []byte(`"name":"n"`)), 0o600))
	_, err = storeactor.InspectDatabase(path, "")
	found, _ = proto.FindingOf(err)
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
	must(t, err)
	must(t, db.Update(func(tx *bbolt.Tx) error { return tx.Bucket([]byte("meta")).Put([]byte("other"), nil) }))
	must(t, db.Close())
	return dir, found
}

func TestStoredDamageCountsWhileItIsThere(t *testing.T) {
	dir, found := hiddenDamage(t)
	wantReport(t, dir, false, "it has no valid checksums")
	store(t, dir, found)
	wantReport(t, dir, true, "still holds the record (bucket members")
	r, err := salvage(t.Context(), dir, salvageOptions{outputDir: t.TempDir(), peerURLs: "http://127.0.0.1:1"})
	must(t, err)
	if !strings.Contains(strings.Join(r.Unverified, "\n"), "the damage that a check found at 2026-01-02") {
		t.Errorf("the salvage doubts only %q", r.Unverified)
	}

	_, err = snapshotfile.Restore(t.Context(), dir+"/member/snap/db", snapshotfile.RestoreOptions{Name: "m",
		DataDir: t.TempDir(), InitialCluster: "m=http://127.0.0.1:1", PeerURLs: "http://127.0.0.1:1", SkipHashCheck: true,
		WALEntries: snapshotfile.WALAuto}, func(int64, int64) {})
	if !errors.Is(err, storeactor.ErrFileDamaged) {
		t.Errorf("a restore of the database: %v", err)
	}

	good, _ := newDirectory(t, 12)
	must(t, os.Rename(good+"/member/snap/db", dir+"/member/snap/db"))
	wantReport(t, dir, false, "database-damaged at 2026-01-02T03:04:05Z")
}

func TestRenewedChecksumsAreReported(t *testing.T) {
	dir, _ := newDirectory(t, 12)
	wantReport(t, dir, false, "checksums vouch for all records")
	store(t, dir, proto.Finding{Kind: proto.ChecksumsMissing})
	wantReport(t, dir, false, "the start at 2026-01-02T03:04:05Z computed anew")
}

func TestAFailedReadIsUnknown(t *testing.T) {
	dir, _ := newDirectory(t, 12)
	failure := fmt.Errorf("read: %w", syscall.EIO)
	for name, fail := range map[string]func(*member){
		"database": func(m *member) { m.Examination = &walmatch.Examination{DatabaseErr: failure, WAL: m.WAL} },
		"WAL":      func(m *member) { m.Examination = &walmatch.Examination{WALErr: failure} },
		"pair":     func(m *member) { m.PairErr = failure },
		"findings": func(m *member) { m.storedErr = failure },
	} {
		m, err := openMember(dir, "")
		must(t, err)
		fail(m)
		r, err := m.verify()
		m.close()
		must(t, err)
		if !r.Unknown || r.Damaged || r.Starts || len(m.doubts(&plan{wal: &raftactor.SalvagedLog{}})) != 1 {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestTheBestCopyComesFirst(t *testing.T) {
	dir, _ := newDirectory(t, 12)
	must(t, os.RemoveAll(dir+"/member/snap")) // nothing shows that the member was alone
	must(t, os.WriteFile(dir+"/member/backup-origin", nil, 0o600))
	r, err := verify(dir, "")
	must(t, err)
	want := []string{"member remove", "OTHER_DATA_DIR", "backup restore", "snapshot restore", "data salvage"}
	names := func(r remedy, text string) bool { return strings.Contains(fmt.Sprint(r), text) }
	if !slices.EqualFunc(r.Remedies, want, names) {
		t.Errorf("got %q", r.Remedies)
	}
}
