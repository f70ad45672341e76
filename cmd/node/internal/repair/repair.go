// Package repair prepares the replacement of a member whose files are damaged.
//
// The damaged files stay as they are until the member's own cluster has admitted it under a new ID, which proves that a
// quorum has the data. The file member/repair records each step, so that a start after a crash goes on from there:
//
//  1. Before it asks to be admitted, the member writes a draft of the record, and a probe in each of its directories.
//     One that cannot write would otherwise be replaced at every start.
//  2. The record is written. From now on the directory does not count as empty, whatever else it holds.
//  3. The database, the WAL and the snapshot files are set aside, and the record says so.
//  4. The caller creates a new database and WAL, and the record is removed.
//
// Files that were set aside are never deleted. Those of two repairs prevent a third until the operator removes them.
// A disk that keeps failing can therefore neither fill up nor keep the membership changing.
package repair

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// keptMax is the number of repairs whose files may exist at once.
const keptMax = 2

// newWALBytes is the space for the new WAL: one segment and its spare.
const newWALBytes = 128 << 20

// Dir is a member's data directory and WAL directory.
type Dir struct {
	Config *config.Config
	Disk   raftactor.Disk
}

// Record describes a repair.
type Record struct {
	// Number is higher than that of any repair whose files are kept.
	Number int `json:"number"`
	// Damage is the error that was found.
	Damage string               `json:"damage"`
	Origin autobootstrap.Origin `json:"origin"`
	// Aside says that all damaged files are out of the way, so that those in their place are new.
	Aside bool `json:"aside"`
}

func (d Dir) recordPath() string { return filepath.Join(config.DataDir(d.Config), "member", "repair") }

// Prepare returns the record for a repair, or why there can be none. It writes nothing.
func (d Dir) Prepare(damage error, inspect func(path string) (raftactor.DatabaseState, error)) (*Record, error) {
	kept, err := d.Kept()
	if err != nil {
		return nil, err
	}
	if len(kept.Repairs) >= keptMax {
		return nil, fmt.Errorf("it has been repaired before, %d times, so its disk may be failing. Check the disk; "+
			"to allow another repair, remove %s", len(kept.Repairs), strings.Join(kept.Patterns, " "))
	}
	if err := d.checkSpace(); err != nil {
		return nil, err
	}
	origin, err := d.origin(inspect)
	if err != nil {
		return nil, err
	}
	if origin.Asked, err = d.hasDraft(); err != nil {
		return nil, err
	}
	return &Record{Number: slices.Max(append(kept.Repairs, 0)) + 1, Damage: damage.Error(), Origin: origin}, nil
}

// origin asks the WAL whose the files are, or else the database.
func (d Dir) origin(inspect func(path string) (raftactor.DatabaseState, error)) (origin autobootstrap.Origin, _ error) {
	meta, walErr := raftactor.LookUpLogMeta(d.Disk, config.WalDirOf(d.Config))
	if meta.Cluster != 0 {
		return autobootstrap.Origin{Cluster: meta.Cluster, Member: meta.Member}, nil
	}
	db, err := inspect(config.FilePathOf(d.Config))
	if err == nil && db.Membership != nil {
		for _, m := range db.Membership.Members {
			origin.Members = append(origin.Members, m.ID)
			if m.Name == d.Config.Name {
				origin.Member = m.ID
			}
		}
	}
	switch {
	case len(origin.Members) > 0:
		return origin, nil
	case proto.IsIOFailure(walErr):
		return origin, walErr
	case proto.IsIOFailure(err):
		return origin, err
	}
	return origin, errors.New("neither the WAL nor the database tells which cluster it belongs to; check --wal-dir")
}

func (d Dir) checkSpace() error {
	dataDir := config.SnapDirOf(d.Config)
	walDir := config.WalDirOf(d.Config)
	needed := d.databaseBytes()
	if d.Disk.Usage(dataDir).TotalBytes == d.Disk.Usage(walDir).TotalBytes { // likely one file system
		needed += newWALBytes
	}
	if err := d.requireFree(dataDir, needed); err != nil {
		return err
	}
	return d.requireFree(walDir, newWALBytes)
}

func (d Dir) requireFree(dir string, needed int64) error {
	if free := d.Disk.FreeBytes(dir); free < needed {
		return fmt.Errorf("new files need %d MiB beside the damaged ones, and %s has %d MiB; free some space",
			needed>>20, dir, free>>20)
	}
	return nil
}

// databaseBytes is 0 for a database that is missing: the space that it took is free for the next.
func (d Dir) databaseBytes() int64 {
	file, err := d.Disk.Open(config.FilePathOf(d.Config))
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }() // it was not written
	size, _ := file.Size()
	return size
}

// Begin sets the damaged files aside. Call it only once the cluster has admitted the member.
func (d Dir) Begin(r *Record) error {
	if err := d.write(r); err != nil {
		return err
	}
	if err := d.setAside(r); err != nil {
		return fmt.Errorf("set the damaged files aside: %w", err)
	}
	r.Aside = true
	return d.write(r)
}

// Resume returns the record of an interrupted repair, after completing its Begin, or nil.
func (d Dir) Resume() (*Record, error) {
	text, err := datafiles.ReadSmall(d.Disk, d.recordPath())
	if err != nil || text == nil {
		return nil, err
	}
	const advice = "if the other members have a quorum, move the data directory and any --wal-dir aside"
	var r Record
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("%s, the record of an interrupted repair, is unreadable: %w; %s", d.recordPath(), err, advice)
	}
	if !Enabled(d.Config) {
		return nil, fmt.Errorf("a repair of %s was interrupted: start with --initial-cluster-state=auto and without "+
			"--force-new-cluster, or, %s", config.DataDir(d.Config), advice)
	}
	if r.Aside {
		return &r, d.syncRecord() // the last process may have died before that
	}
	return &r, d.Begin(&r)
}

// End removes the record. Call it once the new WAL exists.
func (d Dir) End() error {
	if err := d.Disk.Remove(d.recordPath()); err != nil {
		return err
	}
	return d.syncRecord()
}

// Enabled reports whether the flags ask for repairs.
func Enabled(c *config.Config) bool {
	return c.InitialClusterState == config.StateAuto && !c.ForceNewCluster
}

func (r *Record) encode() []byte {
	text, _ := json.Marshal(r) // strings and numbers always encode
	return text
}

func (d Dir) write(r *Record) error { return datafiles.WriteSmall(d.Disk, d.recordPath(), r.encode()) }

func (d Dir) syncRecord() error { return d.Disk.SyncDir(filepath.Dir(d.recordPath()), disk.CreateDir) }
