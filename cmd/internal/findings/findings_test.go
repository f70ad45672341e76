package findings

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

const dataDir = "data"

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

var longestOwner = Owner{Member: math.MaxUint64, Cluster: math.MaxUint64}

func newDisk(t *testing.T) *disktest.Disk {
	t.Helper()
	d := disktest.New(1)
	if err := d.MakeDir(dataDir + "/member"); err != nil {
		t.Fatal(err)
	}
	if err := Update(d, dataDir, func(l List) List { return l }); err != nil {
		t.Fatal(err)
	}
	return d
}

func add(d *disktest.Disk, f proto.Finding) error {
	return Update(d, dataDir, func(l List) List { return l.WithOwned(f, longestOwner, noon) })
}

func read(t *testing.T, d *disktest.Disk) List {
	t.Helper()
	list, err := Read(d, dataDir)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestUpdate_StoresEveryKindOnAFullDisk(t *testing.T) {
	d := newDisk(t)
	d.SetSpace(0)
	long := strings.Repeat("x", 5000)
	for _, kind := range proto.FindingKinds() {
		f := proto.Finding{Kind: kind, File: long[:200], Place: long[:100], Reason: long}
		if kind == proto.DatabaseDamaged || kind == proto.BehindBackup {
			f.Evidence = long[:proto.EvidenceBytesMax]
		}
		if err := add(d, f); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
	}
	d.Crash(1)
	list := read(t, d)
	damage, _ := list.Of(proto.DatabaseDamaged)
	if len(list) != len(proto.FindingKinds()) || len(damage.Evidence) != proto.EvidenceBytesMax || !damage.At.Equal(noon) {
		t.Errorf("read %d findings, with %d bytes of evidence from %v", len(list), len(damage.Evidence), damage.At)
	}
}

func TestUpdate_ACrashLeavesTheOldOrTheNewFindings(t *testing.T) {
	first := proto.Finding{Kind: proto.DatabaseDamaged, Reason: "first", Evidence: "1"}
	second := proto.Finding{Kind: proto.SegmentDamaged, Reason: "second"}
	before := List{}.WithOwned(first, longestOwner, noon)
	for seed := range uint64(40) {
		d := newDisk(t)
		if err := add(d, first); err != nil {
			t.Fatal(err)
		}
		d.StopAt(1 + int(seed%3))
		err := add(d, second)
		d.Crash(seed)
		got := read(t, d)
		if !slices.Equal(got, before.WithOwned(second, longestOwner, noon)) && (err == nil || !slices.Equal(got, before)) {
			t.Fatalf("seed %d: after the error %v the file holds %v", seed, err, got)
		}
	}
}

func TestUpdate_StoresWhatAFailedSyncHasLeftReadable(t *testing.T) {
	d := newDisk(t)
	f := proto.Finding{Kind: proto.DatabaseDamaged, Evidence: "1"}
	d.FailSync(disk.Open, d.Syncs(disk.Open)+2) // that of the new slot
	if err := add(d, f); err == nil || len(read(t, d)) != 1 {
		t.Fatalf("the failed sync gives %v, and leaves %v", err, read(t, d))
	}
	if err := add(d, f); err != nil {
		t.Fatal(err)
	}
	d.Crash(1)
	if got := read(t, d); len(got) != 1 {
		t.Errorf("a power cut leaves %v", got)
	}
}

func TestWith_KeepsEvidenceThatALaterFindingLacks(t *testing.T) {
	list := List{}.With(proto.Finding{Kind: proto.DatabaseDamaged, Evidence: "1"}, noon).
		With(proto.Finding{Kind: proto.DatabaseDamaged, Reason: "later"}, noon)
	if len(list) != 1 || list[0].Evidence != "1" || list[0].Reason != "later" {
		t.Errorf("got %v", list)
	}
}

func TestWithOwned_KeepsNoEvidenceOfAnotherMember(t *testing.T) {
	list := List{}.WithOwned(proto.Finding{Kind: proto.DatabaseDamaged, Evidence: "1"}, Owner{1, 7}, noon).
		WithOwned(proto.Finding{Kind: proto.DatabaseDamaged}, Owner{2, 7}, noon)
	if len(list) != 1 || list[0].Evidence != "" || list[0].Owner.Member != 2 {
		t.Errorf("got %v", list)
	}
}

// 0.6.0 decodes a slot with encoding/json, which ignores the field that it does not know.
func TestSlot_DiffersFromThatOfTheLastReleaseOnlyByTheOwner(t *testing.T) {
	const old = `{"sequence":1,"findings":[{"kind":"wal-damaged","file":"f","reason":"r","at":"2026-01-02T12:00:00Z"`
	for owner, want := range map[Owner]string{{}: old + `}]}`, {1, 7}: old + `,"owner":{"member":1,"cluster":7}}]}`} {
		list := List{}.WithOwned(proto.Finding{Kind: proto.WALDamaged, File: "f", Reason: "r"}, owner, noon)
		line, err := slot{Sequence: 1, Findings: list}.encode()
		if got := strings.TrimSpace(string(line)); err != nil || got != checksumOf([]byte(want))+" "+want {
			t.Errorf("got %s: %v", got, err)
		}
		if read, valid := decode(line); !valid || !slices.Equal(read.Findings, list) {
			t.Errorf("read %v", read)
		}
	}
}
