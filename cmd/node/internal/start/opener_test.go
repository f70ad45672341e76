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

var bootstrapPlan = &autobootstrap.Plan{Member: 1, Cluster: 7, Members: []proto.Member{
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
	r.want(member.ActionSearch, member.Learnt{})
	r.want(member.ActionServe, member.Learnt{Plan: bootstrapPlan})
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
		AutoBootstrap: func(id proto.MemberID, damaged *autobootstrap.Origin) *member.AutoBootstrap {
			return &member.AutoBootstrap{Self: autobootstrap.Identity{ID: id}, Damaged: damaged}
		}}
}

func (r *rig) want(action member.Action, learnt member.Learnt) member.Decision {
	r.t.Helper()
	d := r.opener.TryOpen(r.t.Context(), learnt)
	if d.Action != action {
		r.t.Fatalf("verdict %d, want %d: %v", d.Action, action, d.Reason)
	}
	return d
}

func (r *rig) path(name string) string { return filepath.Join(r.cfg.DataDir, name) }

func (r *rig) exists(name string) bool {
	_, err := os.Stat(r.path(name))
	return err == nil
}

func TestAttempt_ADiskThatIsAwayStaysUnknownForAnyTime(t *testing.T) {
	r := newRig(t)
	r.disk.badUntil = 1 << 40
	for range 3 {
		if d := r.want(member.ActionWait, member.Learnt{}); !errors.Is(d.Reason, syscall.EIO) {
			t.Errorf("the reason is %v", d.Reason)
		}
		r.now = r.now.Add(time.Hour)
	}
	r.disk.badUntil = 0
	r.want(member.ActionServe, member.Learnt{})
}

func TestAttempt_ASectorIsBadOnceItHasFailedAtEveryAttempt(t *testing.T) {
	r := newRig(t)
	r.disk.badUntil = blockBytes
	r.want(member.ActionWait, member.Learnt{})
	r.now = r.now.Add(badSectorAfter - time.Second)
	r.want(member.ActionWait, member.Learnt{})
	r.disk.badUntil = 1 << 40 // the whole disk is away, which says nothing about that sector
	r.want(member.ActionWait, member.Learnt{})
	r.disk.badUntil = blockBytes
	r.now = r.now.Add(time.Second)
	r.want(member.ActionWait, member.Learnt{})
	r.now = r.now.Add(badSectorAfter)
	// The sector holds the WAL's identity, so the database has to tell the cluster.
	r.opener.Seams.Inspect = func(string) (raftactor.DatabaseState, error) {
		return raftactor.DatabaseState{Membership: &proto.Membership{Members: bootstrapPlan.Members}}, nil
	}
	d := r.want(member.ActionRepair, member.Learnt{})
	if !strings.Contains(d.Reason.Error(), "the block at byte 0 has been unreadable") ||
		d.AutoBootstrap.Damaged.Member != 1 {
		t.Errorf("%v, from %+v", d.Reason, d.AutoBootstrap.Damaged)
	}
	r.disk.badUntil = 0
	r.want(member.ActionServe, member.Learnt{Leader: true})
	if r.exists("member/repair.tmp") || r.exists("damaged") {
		t.Error("a repair that was not needed has left files")
	}
}

func TestAttempt_ARepairChangesNothingBeforeItIsAdmitted(t *testing.T) {
	r := newRig(t)
	check(t, os.Truncate(r.path("member/snap/db"), 9000))
	d := r.want(member.ActionRepair, member.Learnt{})
	if origin := d.AutoBootstrap.Damaged; origin.Cluster != 7 || origin.Member != 1 || origin.Asked {
		t.Fatalf("the origin is %+v", origin)
	}
	advice := d.Reason.Error()
	survivor := strings.Index(advice, "data verify")
	if survivor < 0 || survivor > strings.Index(advice, "salvage") {
		t.Errorf("the advice does not name a sound member before the salvage: %s", advice)
	}

	check(t, os.Mkdir(r.path("member/wal/probe.tmp.tmp"), 0o700)) // the WAL's directory takes no such file
	r.want(member.ActionRepair, member.Learnt{Leader: true})
	check(t, os.Remove(r.path("member/wal/probe.tmp.tmp")))
	r.want(member.ActionReplace, member.Learnt{Leader: true})

	r.restart()
	d = r.want(member.ActionRepair, member.Learnt{})
	if !d.AutoBootstrap.Damaged.Asked || r.exists("damaged") {
		t.Fatalf("after a restart the origin is %+v, or files were moved", d.AutoBootstrap.Damaged)
	}
	admitted := &autobootstrap.Plan{Member: d.AutoBootstrap.Self.ID, Cluster: 7, Joining: true}
	r.want(member.ActionServe, member.Learnt{Plan: admitted})
	if r.opener.opened.Meta.Member != admitted.Member || !r.exists("damaged/1/member/snap/db") ||
		!r.exists("damaged/1/member/findings") || r.exists("member/repair") || r.exists("member/repair.tmp") {
		t.Errorf("it runs as %v, or has not kept exactly its old files", r.opener.opened.Meta.Member)
	}
}

func TestAttempt_DropsOnlyTheFindingsThatItHasRuledOut(t *testing.T) {
	r := newRig(t)
	for _, kind := range []proto.FindingKind{proto.DatabaseDamaged, proto.SegmentDamaged} {
		check(t, r.opener.Findings.Keep(proto.Finding{Kind: kind}))
	}
	r.want(member.ActionServe, member.Learnt{})
	list, err := findings.Read(&r.disk, r.cfg.DataDir)
	if err != nil || len(list) != 1 || list[0].Kind != proto.SegmentDamaged {
		t.Errorf("the findings are %v: %v", list, err)
	}
}

func TestAttempt_HoldsAFindingOnlyAgainstTheFilesOfItsMember(t *testing.T) {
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
		r.want(member.ActionRepair, member.Learnt{})

		// The files become those of the same member in another cluster, and everything else stays.
		segments, err := filepath.Glob(r.path("member/wal/*.wal"))
		check(t, errors.Join(err, os.Remove(segments[0])))
		meta := raftactor.LogMeta{Member: 1, Cluster: 8}
		check(t, raftactor.CreateBootstrappedLog(&r.disk, r.path("new"), meta, bootstrapPlan.Members))
		check(t, os.Rename(r.path("new/"+filepath.Base(segments[0])), segments[0]))
		r.restart()
		r.want(member.ActionServe, member.Learnt{})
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
