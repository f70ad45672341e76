package repair

import (
	"errors"
	"strings"
	"testing"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disktest"
)

const (
	database = "/data/member/snap/db"
	segment  = "/wal/0000000000000000-0000000000000000.wal"
)

var errDamage = errors.New("damage")

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func unreadable(string) (raftactor.DatabaseState, error) { return raftactor.DatabaseState{}, errDamage }

// damaged returns the files of member 1 of cluster 7.
func damaged(t *testing.T) (Dir, *disktest.Disk) {
	t.Helper()
	disk := disktest.New(1)
	disk.SetSegmentBytes(8192)
	log, err := raftactor.CreateLog(disk, "/wal", raftactor.LogMeta{Member: 1, Cluster: 7})
	must(t, err)
	must(t, log.Close(), disk.MakeDir("/data/member/snap"), disk.WriteFile(database, []byte("old")))
	return Dir{&config.Config{DataDir: "/data", WALDir: "/wal", InitialClusterState: config.StateAuto}, disk}, disk
}

func TestBegin_SurvivesACrashAtEveryStep(t *testing.T) {
	finished := false
	for seed := 0; !finished; seed++ {
		d, disk := damaged(t)
		record, err := d.Prepare(errDamage, unreadable)
		must(t, err)
		disk.StopAt(1 + seed/8)
		finished = d.Begin(record) == nil
		disk.Crash(uint64(seed))
		record, err = d.Resume()
		must(t, err)
		_, databaseErr := disk.ReadFile(database)
		_, walErr := disk.ReadFile(segment)
		if record == nil {
			must(t, databaseErr, walErr)
			continue
		}
		kept, err := disk.ReadFile("/data/member/snap/.db.1.damaged")
		if string(kept) != "old" || databaseErr == nil || record.Origin.Cluster != 7 {
			t.Fatalf("seed %d: kept %q (%v), with the record %+v", seed, kept, err, record)
		}
		_, err = raftactor.CreateLog(disk, "/wal", raftactor.LogMeta{Member: 2, Cluster: 7})
		must(t, err)
	}
}

func TestPrepare_Refusals(t *testing.T) {
	for want, change := range map[string]func(Dir, *disktest.Disk){
		"free some space": func(_ Dir, disk *disktest.Disk) { disk.SetSpace(1 << 20) },
		"which cluster":   func(d Dir, _ *disktest.Disk) { d.Config.WALDir = "/unmounted" },
		"/wal/.*.damaged": func(d Dir, _ *disktest.Disk) {
			must(t, d.Begin(&Record{Number: 1}), d.Begin(&Record{Number: 2}), d.End())
		},
	} {
		d, disk := damaged(t)
		change(d, disk)
		before := disk.Operations()
		_, err := d.Prepare(errDamage, unreadable)
		if err == nil || !strings.Contains(err.Error(), want) || disk.Operations() != before {
			t.Errorf("got %v after %d writes, want %q", err, disk.Operations()-before, want)
		}
	}
}

func TestPrepare_NeverReadsAWrongClusterFromADamagedWAL(t *testing.T) {
	readable := func(string) (raftactor.DatabaseState, error) {
		return raftactor.DatabaseState{Membership: &proto.Membership{Members: []proto.Member{{ID: 1}}}}, nil
	}
	for bit := range 64 * 8 {
		d, disk := damaged(t)
		content, err := disk.ReadFile(segment)
		content[bit/8] ^= 1 << (bit % 8)
		must(t, err, disk.WriteFile(segment, content))
		record, err := d.Prepare(errDamage, readable)
		must(t, err)
		if o := record.Origin; o.Cluster != 7 && len(o.Members) != 1 {
			t.Errorf("bit %d: %+v", bit, o)
		}
	}
}

func TestCheckRolledBack_HoldsForOneMemberUntilTheOperatorDecides(t *testing.T) {
	d, _ := damaged(t)
	must(t, d.MarkRolledBack(2), d.CheckRolledBack(1, false), d.MarkRolledBack(1))
	if err := d.CheckRolledBack(1, false); !errors.Is(err, raftactor.ErrDataRolledBack) {
		t.Errorf("got %v", err)
	}
	for _, force := range []bool{true, false} {
		d.Config.ForceNewCluster = force
		must(t, d.CheckRolledBack(1, false))
	}
}
