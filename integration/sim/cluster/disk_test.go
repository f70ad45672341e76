package cluster

import (
	"errors"
	"io/fs"
	"time"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/storeactor"
)

const (
	dataDir = "/sim"
	walDir  = dataDir + "/member/wal"
	snapDir = dataDir + "/member/snap"
	// databasePath exists on the disk only from the rename of a snapshot until the model database has loaded it.
	databasePath = snapDir + "/db"
)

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
	p.w.sleep(max(0, p.stalledUntil-p.w.now()) + p.w.upTo(p.w.syncTime))
}

type slowDisk struct {
	*disktest.Disk
	p *process
}

func (d slowDisk) Create(name string) (disk.File, error) { return d.wrap(d.Disk.Create(name)) }
func (d slowDisk) Open(name string) (disk.File, error)   { return d.wrap(d.Disk.Open(name)) }

func (d slowDisk) wrap(f disk.File, err error) (disk.File, error) {
	if err != nil {
		return nil, err
	}
	return slowFile{f, d.p}, nil
}

func (d slowDisk) SyncDir(dir string, point disk.Point) error {
	d.p.waitForDisk()
	err := d.Disk.SyncDir(dir, point)
	d.p.crashPoint()
	return err
}

type slowFile struct {
	disk.File
	p *process
}

func (f slowFile) Sync(point disk.Point) error {
	f.p.waitForDisk()
	err := f.File.Sync(point)
	f.p.crashPoint()
	return err
}

func (m *member) databaseOptions() storeactor.ModelOptions {
	return storeactor.ModelOptions{AtStep: func(step storeactor.ModelStep) error {
		if step == storeactor.ModelBeforeSync {
			m.process.waitForDisk()
		} else {
			m.process.crashPoint()
		}
		return nil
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
	return p.database.WithInstall(func(path string) (*storeactor.ModelFile, error) {
		d := slowDisk{p.disk, p}
		if err := errors.Join(d.Rename(path, databasePath), d.SyncDir(snapDir, disk.SnapDir)); err != nil {
			return nil, err
		}
		return p.takeRenamed(func(content []byte) []byte { return content })
	}), nil
}

// takeRenamed moves the file at databasePath from the disk into a model, atomically.
func (p *process) takeRenamed(filter func([]byte) []byte) (*storeactor.ModelFile, error) {
	content, err := p.disk.ReadFile(databasePath)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.disk.Remove(databasePath), p.disk.SyncDir(snapDir, disk.SnapDir)); err != nil {
		return nil, err
	}
	return storeactor.LoadModelFile(filter(content), p.databaseOptions())
}

func (p *process) inspectSnapshot(path string) (storeactor.SnapshotInfo, error) {
	content, err := p.disk.ReadFile(path)
	if err != nil {
		return storeactor.SnapshotInfo{}, err
	}
	model, err := storeactor.LoadModelFile(content, storeactor.ModelOptions{})
	if err != nil {
		return storeactor.SnapshotInfo{}, err
	}
	return model.Inspect()
}
