package wal

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

const snapDir = "/member/snap"

func testSnapshot(term proto.Term, index proto.Index) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: fmt.Appendf(nil, "state at %d", index), Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(index)), Term: new(uint64(term)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}},
	}}
}

func newSnapDisk(t *testing.T) *disktest.Disk {
	t.Helper()
	d := disktest.New(1)
	if err := d.MakeDir(snapDir); err != nil {
		t.Fatal(err)
	}
	return d
}

func TestSnapFiles_AFlippedBitIsNoticed(t *testing.T) {
	d := newSnapDisk(t)
	if err := SaveSnapFile(d, snapDir, testSnapshot(2, 12)); err != nil {
		t.Fatal(err)
	}
	name := path.Join(snapDir, SnapFileName(2, 12))
	content, err := d.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range len(content) * 8 {
		damaged := bytes.Clone(content)
		damaged[bit/8] ^= 1 << (bit % 8)
		if err := d.WriteFile(name, damaged); err != nil {
			t.Fatal(err)
		}
		s, err := ReadSnapFile(d, name)
		meaningless := err == nil && protobuf.Equal(s, testSnapshot(2, 12)) // above the 32 bits of the checksum
		if !meaningless && !errors.Is(err, ErrSnapshotFileDamaged) {
			t.Fatalf("bit %d: %v, %v", bit, s, err)
		}
	}
}

func TestSnapFiles_PurgeKeepsTheNewest(t *testing.T) {
	d := newSnapDisk(t)
	for index := range proto.Index(7) {
		if err := SaveSnapFile(d, snapDir, testSnapshot(1+proto.Term(index)/4, index+1)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"db", "tmp-0000000000000001-0000000000000009.snap"} {
		if err := d.WriteFile(path.Join(snapDir, name), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	if err := PurgeSnapFiles(d, snapDir, 3); err != nil {
		t.Fatal(err)
	}
	names, err := d.List(snapDir)
	want := []string{SnapFileName(2, 5), SnapFileName(2, 6), SnapFileName(2, 7), "db"}
	if err != nil || !slices.Equal(names, want) {
		t.Errorf("left %v (%v)", names, err)
	}
}

func TestSaveSnapFile_AnErrorLeavesNoSnapshotFile(t *testing.T) {
	for _, point := range []disk.Point{disk.SnapFile, disk.SnapDir} {
		d := newSnapDisk(t)
		d.FailSync(point, 1)
		if err := SaveSnapFile(d, snapDir, testSnapshot(1, 1)); err == nil {
			t.Fatalf("%s: no error", point)
		}
		for seed := range uint64(20) {
			d.Crash(seed)
			if s, err := ReadSnapFile(d, path.Join(snapDir, SnapFileName(1, 1))); err == nil && s.GetMetadata().GetIndex() != 1 {
				t.Errorf("%s: a file that is none: %v", point, s)
			}
		}
	}
}
