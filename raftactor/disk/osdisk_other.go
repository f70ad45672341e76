//go:build unix && !linux

package disk

import "math"

// Sync flushes the file; os.File.Sync knows the strongest call of each system.
func (o *osFile) Sync(Point) error { return o.named(o.File.Sync()) }

// Preallocate only sets the length: there is no portable way to reserve space.
func (o *osFile) Preallocate(size int64) error {
	have, err := o.Size()
	if err != nil || have >= size {
		return err
	}
	return o.Truncate(size)
}

// On these systems etcd uses flock too.
func (o *osFile) lockedByEtcd() bool { return false }
func (o *osFile) lockAgainstEtcd()   {}

// Only Linux can do the following.

func (d osDisk) Unlink(path string) (File, error)  { return nil, d.Remove(path) }
func (d *Pinned) Unlink(path string) (File, error) { return nil, d.Remove(path) }
func (osDisk) FreeBytes(string) int64              { return math.MaxInt64 }
func (osDisk) Usage(string) Usage                  { return Usage{} }
func (o *osFile) Uncache()                         {}
