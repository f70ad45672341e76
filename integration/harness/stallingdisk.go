package harness

import (
	"sync"

	"troupe/raftactor/disk"
)

// StallingDisk is a real disk whose syncs wait while it is stalled, as those of a dying one do.
type StallingDisk struct {
	disk.Disk
	mu    sync.Mutex
	stall chan struct{} // nil: not stalled
}

// Set stalls the disk or lets it go on.
func (d *StallingDisk) Set(stalled bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case stalled && d.stall == nil:
		d.stall = make(chan struct{})
	case !stalled && d.stall != nil:
		close(d.stall)
		d.stall = nil
	}
}

func (d *StallingDisk) wait() {
	d.mu.Lock()
	stall := d.stall
	d.mu.Unlock()
	if stall != nil {
		<-stall
	}
}

// Open is part of disk.Disk.
func (d *StallingDisk) Open(path string) (disk.File, error) { return d.file(d.Disk.Open(path)) }

// Create is part of disk.Disk.
func (d *StallingDisk) Create(path string) (disk.File, error) { return d.file(d.Disk.Create(path)) }

func (d *StallingDisk) file(f disk.File, err error) (disk.File, error) {
	if err != nil {
		return nil, err
	}
	return stallingFile{f, d}, nil
}

type stallingFile struct {
	disk.File
	disk *StallingDisk
}

func (f stallingFile) Sync(point disk.Point) error {
	f.disk.wait()
	return f.File.Sync(point)
}
