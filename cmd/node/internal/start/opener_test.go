package start

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"go.etcd.io/bbolt"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/repair"
	"troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// failingDisk fails the reads of WAL segments that touch the bytes before badUntil.
type failingDisk struct {
	disk.Disk
	badUntil int64
}

type failingFile struct {
	disk.File
	on   *failingDisk
	path string
}

func (d *failingDisk) Open(path string) (disk.File, error) {
	file, err := d.Disk.Open(path)
	if err != nil || filepath.Ext(path) != ".wal" {
		return file, err
	}
	return failingFile{file, d, path}, nil
}

func (f failingFile) ReadAt(b []byte, offset int64) (int, error) {
	if offset < f.on.badUntil {
		return 0, &fs.PathError{Op: "read", Path: f.path, Err: syscall.EIO}
	}
	return f.File.ReadAt(b, offset)
}

// rig is member m1 of two, with auto and real files.
type rig struct {
	t      *testing.T
	cfg    config.Config
	disk   failingDisk
	now    time.Time
	opener *Opener
}

var founded = &autobootstrap.Plan{Member: 1, Cluster: 7, Members: []proto.Member{
	{ID: 1, Name: "m1", PeerURLs: []string{"http://127.0.0.1:1"}},
	{ID: 2, Name: "m2", PeerURLs: []string{"http://127.0.0.1:2"}},
}}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newRig returns a member that has had its first start.
func newRig(t *testing.T) *rig {
	r := &rig{t: t, cfg: config.Default(), disk: failingDisk{Disk: datafiles.Unsynced(disk.OS())}}
	r.cfg.Name = "m1"
	r.cfg.DataDir = t.TempDir()
	r.cfg.UnsafeNoFsync = true
	r.cfg.InitialClusterState = config.StateAuto
	r.cfg.InitialCluster = "m1=http://127.0.0.1:1,m2=http://127.0.0.1:2"
	r.cfg.AdvertisePeerURLs = config.MustURLs("http://127.0.0.1:1")
	r.restart()
	t.Cleanup(func() { check(t, r.opener.Close()) })
	r.want(member.VerdictSearch, member.Learnt{})
	r.want(member.VerdictServe, member.Learnt{Plan: founded})
	r.restart()
	return r
}

func (r *rig) restart() {
	if r.opener != nil {
		check(r.t, r.opener.Close())
	}
	now := func() time.Time { return r.now }
	found, err := NewFindings(repair.Dir{Config: &r.cfg, Disk: &r.disk}, now, zerolog.Nop(), prometheus.NewRegistry())
	check(r.t, err)
	r.opener = &Opener{Config: &r.cfg, Seams: datafiles.Seams{Disk: &r.disk}, Findings: found, Now: now,
		Pin: func() error { return nil },
		Formation: func(id proto.MemberID, damaged *autobootstrap.Origin) *member.Formation {
			return &member.Formation{Self: autobootstrap.Identity{ID: id}, Damaged: damaged}
		}}
}

func (r *rig) want(verdict member.Verdict, learnt member.Learnt) member.Decision {
	r.t.Helper()
	d := r.opener.Look(r.t.Context(), learnt)
	if d.Verdict != verdict {
		r.t.Fatalf("verdict %d, want %d: %v", d.Verdict, verdict, d.Reason)
	}
	return d
}

func (r *rig) path(name string) string { return filepath.Join(r.cfg.DataDir, name) }

func (r *rig) exists(name string) bool {
	_, err := os.Stat(r.path(name))
	return err == nil
}

func TestLook_ADiskThatIsAwayStaysUnknownForAnyTime(t *testing.T) {
	r := newRig(t)
	r.disk.badUntil = 1 << 40
	for range 3 {
		if d := r.want(member.VerdictWait, member.Learnt{}); !errors.Is(d.Reason, syscall.EIO) {
			t.Errorf("the reason is %v", d.Reason)
		}
		r.now = r.now.Add(time.Hour)
	}
	r.disk.badUntil = 0
	r.want(member.VerdictServe, member.Learnt{})
}

func TestLook_ASectorIsBadOnceItHasFailedAtEveryLook(t *testing.T) {
	r := newRig(t)
	r.disk.badUntil = blockBytes
	r.want(member.VerdictWait, member.Learnt{})
	r.now = r.now.Add(badSectorAfter - time.Second)
	r.want(member.VerdictWait, member.Learnt{})
	r.disk.badUntil = 1 << 40 // the whole disk is away, which says nothing about that sector
	r.want(member.VerdictWait, member.Learnt{})
	r.disk.badUntil = blockBytes
	r.now = r.now.Add(time.Second)
	r.want(member.VerdictWait, member.Learnt{})
	r.now = r.now.Add(badSectorAfter)
	// The sector holds the WAL's identity, so the database has to tell the cluster.
	r.opener.Seams.Inspect = func(string) (raftactor.DatabaseState, error) {
		return raftactor.DatabaseState{Membership: &proto.Membership{Members: founded.Members}}, nil
	}
	d := r.want(member.VerdictRepair, member.Learnt{})
	if !strings.Contains(d.Reason.Error(), "the block at byte 0 has been unreadable") || d.Formation.Damaged.Member != 1 {
		t.Errorf("%v, from %+v", d.Reason, d.Formation.Damaged)
	}
	r.disk.badUntil = 0
	r.want(member.VerdictServe, member.Learnt{Leader: true})
	if r.exists("member/repair.tmp") || r.exists("damaged") {
		t.Error("a repair that was not needed has left files")
	}
}

func TestLook_ARepairChangesNothingBeforeItIsAdmitted(t *testing.T) {
	r := newRig(t)
	check(t, os.Truncate(r.path("member/snap/db"), 9000))
	d := r.want(member.VerdictRepair, member.Learnt{})
	if origin := d.Formation.Damaged; origin.Cluster != 7 || origin.Member != 1 || origin.Asked {
		t.Fatalf("the origin is %+v", origin)
	}
	advice := d.Reason.Error()
	survivor := strings.Index(advice, "data verify")
	if survivor < 0 || survivor > strings.Index(advice, "salvage") {
		t.Errorf("the advice does not name a sound member before the salvage: %s", advice)
	}

	check(t, os.Mkdir(r.path("member/wal/probe.tmp.tmp"), 0o700)) // the WAL's directory takes no such file
	r.want(member.VerdictRepair, member.Learnt{Leader: true})
	check(t, os.Remove(r.path("member/wal/probe.tmp.tmp")))
	r.want(member.VerdictReplace, member.Learnt{Leader: true})

	r.restart()
	d = r.want(member.VerdictRepair, member.Learnt{})
	if !d.Formation.Damaged.Asked || r.exists("damaged") {
		t.Fatalf("after a restart the origin is %+v, or files were moved", d.Formation.Damaged)
	}
	admitted := &autobootstrap.Plan{Member: d.Formation.Self.ID, Cluster: 7, Joining: true}
	r.want(member.VerdictServe, member.Learnt{Plan: admitted})
	if r.opener.opened.Meta.Member != admitted.Member || !r.exists("damaged/1/member/snap/db") ||
		!r.exists("damaged/1/member/findings") || r.exists("member/repair") || r.exists("member/repair.tmp") {
		t.Errorf("it runs as %v, or has not kept exactly its old files", r.opener.opened.Meta.Member)
	}
}

func TestLook_DropsOnlyTheFindingsThatItHasRuledOut(t *testing.T) {
	r := newRig(t)
	for _, kind := range []proto.FindingKind{proto.DatabaseDamaged, proto.SegmentDamaged} {
		check(t, r.opener.Findings.Keep(proto.Finding{Kind: kind}))
	}
	r.want(member.VerdictServe, member.Learnt{})
	list, err := findings.Read(&r.disk, r.cfg.DataDir)
	if err != nil || len(list) != 1 || list[0].Kind != proto.SegmentDamaged {
		t.Errorf("the findings are %v: %v", list, err)
	}
}

func TestLook_HoldsAFindingOnlyAgainstTheFilesOfItsMember(t *testing.T) {
	for _, found := range []proto.Finding{
		{Kind: proto.DatabaseDamaged, Evidence: `{"unlocated":{"sound":[1],"index":0}}`},
		{Kind: proto.RolledBack, Evidence: "1"},
	} {
		r := newRig(t)
		db, err := bbolt.Open(r.path("member/snap/db"), 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true})
		check(t, err)
		voidSeal := func(tx *bbolt.Tx) error { return tx.Bucket([]byte("meta")).Put([]byte("other"), nil) }
		check(t, errors.Join(db.Update(voidSeal), db.Close()))
		check(t, r.opener.Findings.Keep(found))
		check(t, r.opener.Findings.Keep(proto.Finding{Kind: proto.SegmentDamaged}))
		r.want(member.VerdictRepair, member.Learnt{})

		// The files become those of the same member in another cluster, and everything else stays.
		segments, err := filepath.Glob(r.path("member/wal/*.wal"))
		check(t, errors.Join(err, os.Remove(segments[0])))
		meta := raftactor.LogMeta{Member: 1, Cluster: 8}
		check(t, raftactor.CreateFoundedLog(&r.disk, r.path("new"), meta, founded.Members))
		check(t, os.Rename(r.path("new/"+filepath.Base(segments[0])), segments[0]))
		r.restart()
		r.want(member.VerdictServe, member.Learnt{})
		list, err := findings.Read(&r.disk, r.cfg.DataDir)
		if err != nil || len(list.Without(proto.ChecksumsMissing)) > 0 {
			t.Errorf("%s: the findings are still %v: %v", found.Kind, list, err)
		}
	}
}

func TestRereader(t *testing.T) {
	r := newRig(t)
	segments, err := filepath.Glob(r.path("member/wal/*.wal"))
	check(t, err)
	reader := Rereader{Disk: &r.disk, Path: segments[0]}
	for _, badUntil := range []int64{1, 0, 1 << 40, 0} {
		if r.disk.badUntil = badUntil; reader.Readable() != (badUntil == 0) {
			t.Errorf("wrong with the first %d bytes unreadable", badUntil)
		}
	}
}
