package data

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

type smallSegments struct{ disk.Disk }

func (smallSegments) SegmentBytes() int64 { return 4096 }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDirectory writes a WAL of several segments with 12 entries and a snapshot at 10, and a database at applied.
func newDirectory(t *testing.T, applied proto.Index) (dir string, segments []string) {
	dir = t.TempDir()
	d, wal, snap := smallSegments{disk.OS()}, dir+"/member/wal", dir+"/member/snap"
	must(t, d.MakeDir(snap))
	start, members, err := raftactor.CreateRestoredLog(d, wal, snap, raftactor.LogMeta{Member: 1, Cluster: 2},
		[]proto.Member{{ID: 1, Name: "m"}})
	must(t, err)
	log, _, err := raftactor.OpenLog(d, wal, 0, raftactor.Memory{}, nil)
	must(t, err)
	for i, term := uint64(2), uint64(1); i <= 12; i++ {
		must(t, log.Append(&raftpb.HardState{Term: &term, Commit: &i},
			[]*raftpb.Entry{{Term: &term, Index: &i, Data: slices.Repeat([]byte("x"), 1000)}}))
	}
	start.Index = 10
	must(t, log.AppendSnapshot(start))
	must(t, log.Close())
	db, err := storeactor.OpenBoltFile(snap+"/db", storeactor.BoltOptions{AddressBytes: 1})
	must(t, err)
	must(t, db.Close())
	_, err = storeactor.ResetDatabase(snap+"/db", storeactor.SnapshotInfo{Index: applied, Term: 1}, members, 5)
	must(t, err)
	segments, err = filepath.Glob(wal + "/*.wal")
	must(t, err)
	return dir, segments
}

func wantReport(t *testing.T, dir string, damaged bool, text string) {
	t.Helper()
	r, err := verify(dir, "")
	must(t, err)
	var out strings.Builder
	if r.print(&out); r.Damaged != damaged || !strings.Contains(out.String(), text) {
		t.Errorf("want damaged=%v and %q:\n%s", damaged, text, &out)
	}
}

func TestConsistency(t *testing.T) {
	ahead, _ := newDirectory(t, 13)
	wantReport(t, ahead, true, "the WAL ends at 12")
	behind, _ := newDirectory(t, 9)
	wantReport(t, behind, true, "older copy")
	good, _ := newDirectory(t, 10)
	wantReport(t, good, false, "to replay: 2")
	must(t, os.Rename(good+"/member/snap/db", behind+"/member/snap/000000000000000a.snap.db"))
	wantReport(t, behind, false, "finishes installing")
	wantReport(t, good, true, "2. If no sound copy is recent enough, save what is readable")
	must(t, os.RemoveAll(good+"/member/snap"))
	wantReport(t, good, true, "troupectl data salvage "+quote(good))
	wantReport(t, good, true, "member remove 1")
	wantReport(t, good, true, "--learner")
	wantReport(t, good, true, "troupectl member list")
}

func TestWrongVotersAreReported(t *testing.T) {
	dir, _ := newDirectory(t, 12)
	log, r, err := raftactor.OpenLog(disk.OS(), dir+"/member/wal", 0, raftactor.Memory{}, nil)
	must(t, err)
	r.Start.ConfState.Voters = []uint64{0xabc}
	must(t, log.AppendSnapshot(r.Start))
	must(t, log.Close())
	wantReport(t, dir, false, "names the voters [abc], but the database has [1]")
	wantReport(t, dir, false, "Start troupe on this directory once")
}

func TestForgottenWALDirIsNotDamage(t *testing.T) {
	dir, _ := newDirectory(t, 12)
	inside, outside := dir+"/member/wal", t.TempDir()+"/wal"
	must(t, os.Rename(inside, outside))
	if r, err := verify(dir, ""); err == nil || !strings.Contains(err.Error(), "--wal-dir "+quote(inside)) {
		t.Fatalf("report %+v, error %v", r, err)
	}
	for walDir, damaged := range map[string]bool{outside: false, inside: true} {
		r, err := verify(dir, walDir)
		must(t, err)
		if r.Damaged != damaged {
			t.Errorf("--wal-dir %s: %+v", walDir, r)
		}
	}
}

func TestEachRecoveryGetsANewToken(t *testing.T) {
	dir, _ := newDirectory(t, 13)
	restore := func() string {
		r, err := verify(dir, "")
		must(t, err)
		all := r.Remedies
		return all[len(all)-2].Commands[0]
	}
	if first := restore(); first == restore() {
		t.Errorf("printed twice: %s", first)
	}
}

func TestOldSegmentsAreExpendable(t *testing.T) {
	dir, segments := newDirectory(t, 12)
	must(t, os.Truncate(segments[0], 700))
	wantReport(t, dir, false, "does not need")
	must(t, os.Rename(segments[0], segments[0]+".broken"))
	wantReport(t, dir, false, "No damage")
	must(t, os.Truncate(segments[len(segments)-1], 10))
	wantReport(t, dir, true, "troupectl data salvage")
}

func TestRandomDamageIsReported(t *testing.T) {
	dir, _ := newDirectory(t, 12)
	files, err := filepath.Glob(dir + "/member/*/*")
	must(t, err)
	if len(files) < 3 {
		t.Fatalf("want a database and several segments, got %q", files)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, path := range files {
		good, err := os.ReadFile(path)
		must(t, err)
		found := 0
		for i := range 150 {
			bad := slices.Clone(good)
			for range 3 { // pages are filled from their beginning
				bad[(random.IntN(8)*4096+random.IntN(800))%len(bad)] ^= byte(1 + random.IntN(255))
			}
			if i%10 == 0 {
				bad = good[:i*len(good)/150]
			}
			must(t, os.Remove(path))
			must(t, os.WriteFile(path, bad, 0o600))
			r, err := verify(dir, "")
			must(t, err)
			if slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Status == statusHarmless }) ||
				r.Damaged && len(r.Remedies) > 0 {
				found++
			}
		}
		if found == 0 {
			t.Errorf("no damage found in %s", path)
		}
		must(t, os.WriteFile(path, good, 0o600))
	}
}
