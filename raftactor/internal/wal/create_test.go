package wal

import (
	"errors"
	"syscall"
	"testing"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

// windowsDrive renames no directory. A real one refuses while a file in it is open.
type windowsDrive struct{ *disktest.Disk }

func (d windowsDrive) Rename(from, to string) error {
	if _, err := d.List(from); err == nil {
		return syscall.EACCES
	}
	return d.Disk.Rename(from, to)
}

func TestCreate_RenamesNoDirectory(t *testing.T) {
	if _, err := Create(windowsDrive{disktest.New(1)}, readDir, readMeta); err != nil {
		t.Fatal(err)
	}
}

// An operator, or a process that was killed, may have named the directory without a sync.
func TestCreateAndOpen_MakeTheDirectorysNameDurable(t *testing.T) {
	for point, start := range map[disk.Point]func(*disktest.Disk) error{
		disk.CreateParent: func(d *disktest.Disk) error {
			prepared := errors.Join(d.MakeDir("/other"), d.Rename("/other", "/wal"))
			_, err := Create(d, "/wal", readMeta)
			return errors.Join(prepared, err)
		},
		disk.OpenParent: func(d *disktest.Disk) error {
			_, created := Create(d, "/other", readMeta)
			d.Kill()
			renamed := d.Rename("/other", "/wal")
			_, _, err := Open(d, "/wal", Options{})
			return errors.Join(created, renamed, err)
		},
	} {
		losses := func(broken disk.Point) (lost int) {
			for seed := range uint64(16) {
				d := disktest.New(seed)
				d.Break(broken)
				if err := start(d); err != nil {
					t.Fatal(err)
				}
				d.Crash(seed)
				if _, _, err := Open(d, "/wal", Options{}); err != nil {
					lost++
				}
			}
			return lost
		}
		if with, without := losses(""), losses(point); with > 0 || without == 0 {
			t.Errorf("%s: %d logs are lost with the sync, and %d without", point, with, without)
		}
	}
}

func TestCreate_ACrashLeavesAWholeLogOrNone(t *testing.T) {
	whole := disktest.New(0)
	if _, err := Create(whole, readDir, readMeta); err != nil {
		t.Fatal(err)
	}
	leftEmpty := 0
	for operation := 1; operation <= whole.Operations(); operation++ {
		for seed := range uint64(16) {
			d := disktest.New(seed)
			d.StopAt(operation)
			if _, err := Create(d, readDir, readMeta); err == nil {
				t.Fatalf("operation %d did not stop the creation", operation)
			}
			d.Crash(seed)
			if names, err := d.List(readDir); err == nil && len(names) == 0 {
				leftEmpty++
			}
			exists, err := Exists(d, readDir)
			if err == nil && !exists {
				_, err = Create(d, readDir, readMeta)
				d.Crash(seed)
			}
			if err == nil {
				_, _, err = Open(d, readDir, Options{})
			}
			if err != nil {
				t.Fatalf("operation %d, seed %d: %v", operation, seed, err)
			}
		}
	}
	if leftEmpty == 0 {
		t.Error("no crash left an empty directory")
	}
}
