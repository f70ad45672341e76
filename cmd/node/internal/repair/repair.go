// Package repair handles the files of a member whose database or WAL is corrupt, so that the member can rejoin its
// cluster as a new member.
//
// The corrupt files stay untouched until the member's own cluster has admitted the member under a new ID. That
// admission proves that a quorum has the data. The repair record, which is the file member/repair, tracks the steps, so
// that a start after a crash can continue the repair:
//
//  1. Before the member asks to be admitted, it writes a test file in each of its directories, and a draft of the
//     record. Without this test, a member that cannot write would be replaced again at every start.
//  2. After the admission, the member writes the record. While the record exists, the data directory never counts as
//     the empty directory of a new member.
//  3. The member moves the database, the WAL and the snapshot files to damaged/N, and sets Record.Aside.
//  4. The caller creates a new database and WAL, and the record is removed.
//
// The moved files are never deleted automatically. While the files of two repairs exist, a third repair is rejected
// until the operator removes them. So a disk that keeps failing can neither fill up with old files nor cause endless
// membership changes.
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

// newWALBytes is the disk space that the new WAL needs: one segment, and one spare segment.
const newWALBytes = 128 << 20

// Dir is a member's data directory and WAL directory.
type Dir struct {
	Config *config.Config
	Disk   raftactor.Disk
}

// Record describes a repair.
type Record struct {
	// Number identifies the repair. It is higher than the number of every earlier repair whose files still exist.
	Number int `json:"number"`
	// Damage is the text of the error that showed the corruption.
	Damage string               `json:"damage"`
	Origin autobootstrap.Origin `json:"origin"`
	// Aside is true once all corrupt files have been moved away. Any database or WAL at the normal paths is then new.
	Aside bool `json:"aside"`
}

func (d Dir) recordPath() string { return filepath.Join(config.DataDir(d.Config), "member", "repair") }

// Prepare returns the record for a new repair, or an error that explains why a repair is not possible. It writes
// nothing.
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

// origin determines which cluster and member the corrupt files belong to. It reads the IDs from the WAL. If that fails,
// it uses the member list in the database.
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
	// If both directories report the same total size, they are probably on one file system.
	if d.Disk.Usage(dataDir).TotalBytes == d.Disk.Usage(walDir).TotalBytes {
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

// databaseBytes returns the size of the corrupt database, as an estimate of the space that the new one needs. It
// returns 0 if the database is missing, because the space that the file took is then free already.
func (d Dir) databaseBytes() int64 {
	file, err := d.Disk.Open(config.FilePathOf(d.Config))
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }() // the file was only read
	size, _ := file.Size()
	return size
}

// Begin writes the repair record and moves the corrupt files to damaged/N. Call it only after the cluster has admitted
// the member under its new ID.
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

// Resume returns the record of a repair that was interrupted, or nil if there is none. If the corrupt files have not
// all been moved yet, it moves them first.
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
		return &r, d.syncRecord() // the previous process may have crashed before it synced the record
	}
	return &r, d.Begin(&r)
}

// End completes a repair by removing its record. Call it once the new WAL exists.
func (d Dir) End() error {
	if err := d.Disk.Remove(d.recordPath()); err != nil {
		return err
	}
	return d.syncRecord()
}

// Enabled reports whether the flags allow the member to repair itself.
func Enabled(c *config.Config) bool {
	return c.InitialClusterState == config.StateAuto && !c.ForceNewCluster
}

func (r *Record) encode() []byte {
	text, _ := json.Marshal(r) // strings and numbers always encode
	return text
}

func (d Dir) write(r *Record) error { return datafiles.WriteSmall(d.Disk, d.recordPath(), r.encode()) }

func (d Dir) syncRecord() error { return d.Disk.SyncDir(filepath.Dir(d.recordPath()), disk.CreateDir) }
