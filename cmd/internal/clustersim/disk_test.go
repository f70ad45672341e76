package clustersim

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"time"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/storeactor"
	"troupe/storeactor/filetest"
)

const (
	dataDir = "/sim"
	walDir  = dataDir + "/member/wal"
	snapDir = dataDir + "/member/snap"
	// databasePath exists on the disk only from the rename of a snapshot until the model database has loaded it.
	databasePath = snapDir + "/db"
)

// The steps of a commit of the database. Between its write and its sync, a commit is not durable.
const databaseWrite, databaseSync, databaseSynced = "write database", "sync database", "database synced"

var commitSteps = map[filetest.ModelStep]string{
	filetest.ModelBeforeWrite: databaseWrite,
	filetest.ModelBeforeSync:  databaseSync,
	filetest.ModelAfterSync:   databaseSynced,
}

func syncOf(point disk.Point) string { return "sync " + string(point) }

// kindOf returns what a file is called in the names of disk operations.
func kindOf(name string) string {
	switch path.Ext(name) {
	case ".wal", ".tmp": // every segment is opened under its temporary name
		return "segment"
	case ".broken":
		return "copy of a torn segment"
	case ".snap":
		if strings.HasPrefix(path.Base(name), "tmp") {
			return "new snap"
		}
		return "snap"
	}
	return path.Base(name)
}

// crashPoint is a place between two disk operations. It does not return if the planned crash is due.
func (p *process) crashPoint() {
	if p.crashIn == 0 || !p.w.faulty {
		return
	}
	if p.crashIn--; p.crashIn == 0 {
		p.w.note("crash between disk operations", p.member)
		p.exit(!p.w.oneIn(3), p.w.upTo(time.Second))
		p.w.suspend()
	}
}

// waitForDisk is the time that an fsync takes. What was written stays volatile meanwhile.
func (p *process) waitForDisk() {
	p.crashPoint()
	wait := p.w.upTo(p.w.syncTime)
	if p.w.now() < p.slowUntil {
		wait += p.syncDelay
	}
	p.w.sleep(max(0, p.stalledUntil-p.w.now()) + wait)
}

func (m *member) slowDown(delay, until time.Duration) { m.syncDelay, m.slowUntil = delay, until }

// fill leaves no space for the WAL, for the database, or for both. The WAL's present segment is preallocated.
func (p *process) fill(until time.Duration) {
	which := p.w.random.IntN(4)
	if which != 0 {
		p.walFullUntil = until
	}
	if which != 1 {
		p.databaseFullUntil = until
	}
}

// meets reports whether a fault that lasts until the given time strikes now, and records the first time it does.
func (p *process) meets(until time.Duration) bool {
	if p.w.now() >= until {
		return false
	}
	p.brokenAt = cmp.Or(p.brokenAt, p.w.now())
	return true
}

type slowDisk struct {
	*disktest.Disk
	p *process
}

func (d slowDisk) Create(name string) (disk.File, error) {
	// A .snap file that does not fit is postponed, and does not make the member count as full.
	if isSnap := strings.HasSuffix(name, ".snap"); isSnap && d.p.w.now() < d.p.walFullUntil ||
		!isSnap && d.p.meets(d.p.walFullUntil) {
		d.p.w.note("no space for a file", d.p.member)
		return nil, &fs.PathError{Op: "create", Path: name, Err: syscall.ENOSPC}
	}
	file := slowFile{p: d.p, kind: kindOf(name)}
	err := d.p.diskOperation("create "+file.kind, func() (err error) {
		file.File, err = d.Disk.Create(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return file, nil
}

func (d slowDisk) Open(name string) (disk.File, error) {
	file, err := d.Disk.Open(name)
	if err != nil {
		return nil, err
	}
	return slowFile{file, d.p, kindOf(name)}, nil
}

func (d slowDisk) Rename(from, to string) error {
	err := d.p.diskOperation("rename to "+kindOf(to), func() error { return d.Disk.Rename(from, to) })
	if err == nil && strings.HasSuffix(to, ".snap") {
		d.p.checkSnapFile(to)
	}
	return err
}

func (d slowDisk) Remove(name string) error {
	return d.p.diskOperation("remove "+kindOf(name), func() error { return d.Disk.Remove(name) })
}

func (d slowDisk) Unlink(name string) (disk.File, error) { return nil, d.Remove(name) }

func (d slowDisk) RemoveAll(name string) error {
	return d.p.diskOperation("remove all "+kindOf(name), func() error { return d.Disk.RemoveAll(name) })
}

func (d slowDisk) MakeDir(dir string) error {
	return d.p.diskOperation("make directory "+kindOf(dir), func() error { return d.Disk.MakeDir(dir) })
}

func (d slowDisk) SyncDir(dir string, point disk.Point) error {
	d.p.waitForDisk()
	d.p.planSyncFailure(point)
	err := d.p.diskOperation(syncOf(point), func() error { return d.Disk.SyncDir(dir, point) })
	d.p.crashPoint()
	return err
}

type slowFile struct {
	disk.File
	p    *process
	kind string
}

func (f slowFile) WriteAt(data []byte, offset int64) (n int, err error) {
	if f.skipsRewrite(data, offset) {
		return len(data), nil
	}
	if f.p.w.crashes != nil {
		fmt.Fprint(f.p.w.trace, f.kind, offset, crc32.ChecksumIEEE(data))
	}
	f.tearBehindChanges(data, offset)
	err = f.p.diskOperation("write "+f.kind, func() error {
		n, err = f.File.WriteAt(data, offset)
		return err
	})
	return n, err
}

func (f slowFile) Truncate(size int64) error {
	return f.p.diskOperation("truncate "+f.kind, func() error { return f.File.Truncate(size) })
}

func (f slowFile) Preallocate(size int64) error {
	return f.p.diskOperation("preallocate "+f.kind, func() error { return f.File.Preallocate(size) })
}

func (f slowFile) Sync(point disk.Point) error {
	f.p.meets(f.p.stalledUntil)
	f.p.waitForDisk()
	f.p.planSyncFailure(point)
	err := f.p.diskOperation(syncOf(point), func() error { return f.File.Sync(point) })
	f.p.crashPoint()
	return err
}

func (m *member) databaseOptions() filetest.ModelOptions {
	return filetest.ModelOptions{AtStep: func(step filetest.ModelStep) error {
		switch p := m.process; {
		case step == filetest.ModelBeforeSync:
			p.waitForDisk()
			if err := p.databaseSyncError(); err != nil {
				return err
			}
		case step == filetest.ModelBeforeWrite && p.meets(m.databaseFullUntil):
			p.w.note("no space for a commit", m)
			return storeactor.ErrDiskFull
		default:
			p.crashPoint()
		}
		return m.process.diskOperation(commitSteps[step], func() error { return nil })
	}}
}

// openDatabase opens the model database, or the snapshot that was renamed over it.
func (p *process) openDatabase(string) (storeactor.File, error) {
	switch renamed, err := p.takeRenamed(p.w.recoveredSnapshot); {
	case err == nil:
		p.w.note("install finished by a start", p.member)
		p.database = renamed
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	return p.database.WithInstall(func(path string) (*filetest.ModelFile, error) {
		d := slowDisk{p.disk, p}
		if err := errors.Join(d.Rename(path, databasePath), d.SyncDir(snapDir, disk.SnapDir)); err != nil {
			return nil, err
		}
		return p.takeRenamed(func(content []byte) []byte { return content })
	}), nil
}

// takeRenamed moves the file at databasePath from the disk into a model, atomically.
func (p *process) takeRenamed(filter func([]byte) []byte) (*filetest.ModelFile, error) {
	content, err := p.disk.ReadFile(databasePath)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.disk.Remove(databasePath), p.disk.SyncDir(snapDir, disk.SnapDir)); err != nil {
		return nil, err
	}
	return filetest.LoadModelFile(filter(content), p.databaseOptions())
}

func (p *process) inspectSnapshot(path string) (storeactor.SnapshotInfo, error) {
	content, err := p.disk.ReadFile(path)
	if err != nil {
		return storeactor.SnapshotInfo{}, err
	}
	model, err := filetest.LoadModelFile(content, filetest.ModelOptions{})
	if err != nil {
		return storeactor.SnapshotInfo{}, err
	}
	return model.Inspect()
}
