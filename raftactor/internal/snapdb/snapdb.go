// Package snapdb stores the database of a leader's snapshot from its arrival until it is installed, under etcd's name
// INDEX.snap.db. A file with such a name is complete, checked and durable.
package snapdb

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/raftactor/disk"
)

const (
	suffix = ".snap.db"
	// temporary is the name of the file while it is being received. etcd also deletes files named tmp* when it starts.
	temporary = "tmp-received"
	// syncBytes is how much is written between two syncs. One sync of gigabytes would stall the WAL on the same disk.
	syncBytes = 16 << 20
	// bufferBytes is all the memory that a transfer takes.
	bufferBytes = 256 << 10
)

// ErrMissing means that a snapshot's database file does not exist. It has etcd's text, which tools and runbooks
// search for.
var ErrMissing = errors.New("failed to find database snapshot file (snap: snapshot file doesn't exist)")

// Dir is a member's snap directory. Its methods must not run concurrently.
type Dir struct {
	Disk disk.Disk
	Name string
	// TimeSync is called before each file sync of Save. The function that it returns is called after the sync.
	TimeSync func() (done func())
}

// Path returns the path of the database for the snapshot at index.
func (d Dir) Path(index proto.Index) string {
	return path.Join(d.Name, fmt.Sprintf("%016x%s", uint64(index), suffix))
}

// Save writes content to a temporary file, and renames that file to Path(index) if check accepts it.
func (d Dir) Save(index proto.Index, content io.Reader, check func(path string) error) error {
	name := path.Join(d.Name, temporary)
	err := d.write(name, content)
	if err == nil {
		err = check(name)
	}
	if err == nil {
		err = d.rename(name, d.Path(index))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("save the database of snapshot %d: %w", index, err), d.Disk.RemoveAll(name))
	}
	return nil
}

func (d Dir) write(name string, content io.Reader) (err error) {
	file, err := d.Disk.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	w, buffer := io.NewOffsetWriter(file, 0), make([]byte, bufferBytes)
	for n := int64(syncBytes); n == syncBytes; {
		if n, err = io.CopyBuffer(w, io.LimitReader(content, syncBytes), buffer); err != nil {
			return err
		}
		done := d.TimeSync()
		if err := file.Sync(disk.SnapFile); err != nil {
			return err
		}
		done()
	}
	return nil
}

func (d Dir) rename(from, to string) error {
	if err := d.Disk.Rename(from, to); err != nil {
		return err
	}
	return d.Disk.SyncDir(d.Name, disk.SnapDir)
}

// Promote renames Path(index) to database, replacing that file, if check accepts Path(index). database must be in the
// same directory.
func (d Dir) Promote(index proto.Index, database string, check func(path string) error) error {
	names, err := d.Disk.List(d.Name)
	if err != nil {
		return err
	}
	name := d.Path(index)
	if !slices.Contains(names, path.Base(name)) {
		return fmt.Errorf("%w: %s", ErrMissing, name)
	}
	if err := check(name); err != nil {
		return err
	}
	return d.rename(name, database)
}

// Remove deletes the database for the snapshot at index.
func (d Dir) Remove(index proto.Index) error { return d.Disk.Remove(d.Path(index)) }

// Clear deletes every received database, complete or not.
func (d Dir) Clear() error { return d.KeepOnly(0) }

// KeepOnly deletes every received database, complete or not, except the one at Path(index).
func (d Dir) KeepOnly(index proto.Index) error {
	names, err := d.Disk.List(d.Name)
	for _, name := range names {
		if name == temporary || strings.HasSuffix(name, suffix) && name != path.Base(d.Path(index)) {
			err = errors.Join(err, d.Disk.Remove(path.Join(d.Name, name)))
		}
	}
	return err
}
