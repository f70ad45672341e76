package data

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// snapFileBytesMax is far above any .snap file, which is read into memory.
const snapFileBytesMax = 512 << 20

// verifier holds what is known about one data directory.
type verifier struct {
	report
	dir, snapDir, walDir, dbPath string

	db  *storeactor.DatabaseInfo // nil if it is unusable
	wal *raftactor.Recovered     // likewise
	// expendable are files that must go for the damage to be gone, and that a start does not need.
	expendable   []string
	inconsistent bool
	// wrongVoters says that the last snapshot contradicts the database's members.
	wrongVoters bool
	// second is a WAL in the data directory that matches the database, if --wal-dir names another.
	second *raftactor.Recovered
}

// verify returns an error if the directory cannot be examined, and reports damage otherwise.
func verify(dir, walDir string) (*report, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	member := filepath.Join(dir, "member")
	if _, err := os.ReadDir(member); errors.Is(err, fs.ErrPermission) {
		return nil, obstacle(err)
	} else if err != nil {
		return nil, fmt.Errorf("%s is not the data directory of a member: %w", dir, err)
	}
	v := &verifier{dir: dir, snapDir: filepath.Join(member, "snap"), walDir: cmp.Or(walDir, filepath.Join(member, "wal"))}
	v.dbPath = filepath.Join(v.snapDir, "db")
	// The lock also keeps a member from starting during the check.
	db, err := disk.ReadOnly().Open(v.dbPath)
	if err == nil {
		defer func() { _ = db.Close() }() // it is only read
		if err = db.Lock(); err == nil {
			err = v.checkDatabase(v.dbPath)
		}
	}
	if err := v.record(partDatabase, err); err != nil {
		return nil, err
	}
	if _, err := os.Stat(v.walDir); walDir == "" && errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s has no WAL directory: if the member runs with --wal-dir, pass it here too; "+
			"if the WAL is lost, pass --wal-dir %s to see what can be saved", dir, quote(v.walDir))
	}
	if err := cmp.Or(v.record(partWAL, v.checkWAL()), v.checkSnapFiles()); err != nil {
		return nil, err
	}
	if v.db != nil && v.wal != nil {
		err := v.checkConsistency()
		v.inconsistent = err != nil
		if err := v.record(partConsistency, err); err != nil {
			return nil, err
		}
	}
	if v.Damaged {
		v.Remedies = v.remedies()
	}
	return &v.report, nil
}

// obstacle explains an error that says nothing about the data. It returns nil for all others.
func obstacle(err error) error {
	switch {
	case errors.Is(err, disk.ErrLocked):
		return errors.New("the data directory is in use: stop the member, or check it with `troupectl doctor`")
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run this as the owner of the data directory", err)
	}
	return nil
}

// record reports err as damage, unless it is nil or an obstacle.
func (v *verifier) record(p part, err error) error {
	if err != nil && obstacle(err) == nil {
		v.add(p, statusDamaged, err.Error())
	}
	return obstacle(err)
}

func (v *verifier) checkDatabase(path string) error {
	db, err := storeactor.InspectDatabase(path)
	if err != nil {
		return err
	}
	v.db, v.dbPath = &db, path
	v.add(partDatabase, statusOK, fmt.Sprintf("%s: revision %d, applied index %d", filepath.Base(path), db.Revision,
		db.Index))
	if db.TornHeader {
		v.add(partDatabase, statusNote, "one meta page is invalid, as after a crash; the other one is used")
	}
	for _, alarm := range db.Alarms {
		v.add(partDatabase, statusNote, fmt.Sprintf("alarm %s is raised for member %s", alarm.Type, alarm.Member))
	}
	return nil
}

func (v *verifier) checkWAL() (err error) {
	applied := proto.Index(math.MaxUint64) // keeps the fewest entries in memory
	if v.db != nil {
		applied, v.second = v.db.Index, v.files().SecondWAL(v.state())
	}
	v.wal, err = raftactor.InspectLog(disk.ReadOnly(), v.walDir, applied)
	if damage, ok := errors.AsType[*raftactor.LogDamage](err); ok {
		later := &laterSegments{Disk: disk.ReadOnly(), after: filepath.Base(damage.File)}
		if v.wal, err = raftactor.InspectLog(later, v.walDir, applied); err == nil {
			v.expendable = append(v.expendable, later.hidden...)
		}
		return fmt.Errorf("%s at offset %d: %s", later.after, damage.Offset, damage.Reason)
	}
	if errors.Is(err, raftactor.ErrLogMissing) {
		if v.second != nil && walmatch.JustRestored(v.state()) && walmatch.Unused(v.second) {
			v.wal = v.second
			v.add(partWAL, statusNote, "the restored WAL is in the data directory; troupe moves it at its next start")
			return nil
		}
		return fmt.Errorf("%s holds no WAL; before you repair anything, check that --wal-dir is the member's", v.walDir)
	}
	if err != nil {
		return err
	}
	w := v.wal
	v.add(partWAL, statusOK, fmt.Sprintf("member %s of cluster %s: snapshot index %d, commit index %d, last index %d",
		w.Meta.Member, w.Meta.Cluster, w.Start.Index, w.HardState.GetCommit(), w.Last()))
	for _, damage := range w.Harmless {
		v.add(partWAL, statusNote, "a start does not need this segment: "+damage.Error())
	}
	if w.Repaired {
		v.add(partWAL, statusNote, "the tail is torn, as after a crash; the next start cuts it off")
	}
	return nil
}

// laterSegments hides a damaged WAL segment and those before it, to find out whether the rest is enough for a start.
type laterSegments struct {
	disk.Disk
	after  string
	hidden []string
}

func (l *laterSegments) List(dir string) (later []string, err error) {
	names, err := l.Disk.List(dir)
	for _, name := range names {
		if name > l.after {
			later = append(later, name)
		} else if filepath.Ext(name) == ".wal" {
			l.hidden = append(l.hidden, filepath.Join(dir, name))
		}
	}
	return later, err
}

func (v *verifier) checkSnapFiles() error {
	names, err := raftactor.ListSnapFiles(disk.ReadOnly(), v.snapDir)
	if err != nil {
		return v.record(partSnap, err)
	}
	var valid []string
	for _, name := range names {
		path := filepath.Join(v.snapDir, name)
		err := checkSnapFile(path)
		if err == nil {
			valid = append(valid, name)
			continue
		}
		if err := v.record(partSnap, err); err != nil {
			return err
		}
		v.expendable = append(v.expendable, path)
	}
	if len(valid) == len(names) {
		v.add(partSnap, statusOK, fmt.Sprintf(".snap files checked: %d", len(names)))
	}
	if v.wal != nil && v.wal.Start.Index > 0 {
		if name := snapName(uint64(v.wal.Start.Term), uint64(v.wal.Start.Index)); !slices.Contains(valid, name) {
			v.add(partSnap, statusNote, "there is no valid "+name+"; only etcd 3.6 and older read it at a start")
		}
	}
	return nil
}

func snapName(term, index uint64) string { return fmt.Sprintf("%016x-%016x.snap", term, index) }

func checkSnapFile(path string) error {
	if info, err := os.Stat(path); err == nil && info.Size() > snapFileBytesMax {
		return fmt.Errorf("%s is too large, %d bytes", path, info.Size())
	}
	s, err := raftactor.ReadSnapFile(disk.ReadOnly(), path)
	if meta := s.GetMetadata(); err == nil && snapName(meta.GetTerm(), meta.GetIndex()) != filepath.Base(path) {
		return fmt.Errorf("%s holds term %d and index %d", path, meta.GetTerm(), meta.GetIndex())
	}
	return err
}

// checkConsistency applies the rules by which a starting member refuses a database and a WAL.
func (v *verifier) checkConsistency() error {
	wal := v.wal
	if v.db.Index < wal.Start.Index {
		err := v.checkDatabase(filepath.Join(v.snapDir, walmatch.ReceivedDatabase(wal)))
		if err == nil {
			v.add(partDatabase, statusNote, "the next start finishes installing this snapshot from the leader")
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the snapshot from the leader cannot be installed: %w", err)
		}
	}
	db := v.state()
	if err := v.files().MatchBoth(wal, v.second, db); err != nil {
		return err
	}
	if slices.Contains(db.Membership.Removed, wal.Meta.Member) {
		v.add(partConsistency, statusNote, "this member was removed from its cluster and cannot rejoin")
	}
	v.add(partConsistency, statusOK, fmt.Sprintf("committed entries to replay: %d",
		max(proto.Index(wal.HardState.GetCommit()), db.Index)-db.Index))
	if err := raftactor.CheckOldEtcd(disk.ReadOnly(), v.snapDir, wal, db); err != nil {
		v.add(partConsistency, statusNote, "troupe will not start: "+err.Error())
		return nil
	}
	v.checkConfStates()
	return nil
}

// checkConfStates compares the copies of raft's configuration with the members. The database's copy is no damage:
// etcdutl's restore leaves the old one, and etcd never reads it.
func (v *verifier) checkConfStates() {
	db, start := v.state(), v.wal.Start
	want := raftactor.ConfStateOf(db.Membership)
	v.wrongVoters = raftactor.SnapshotConfIsWrong(v.wal, db)
	if v.wrongVoters {
		v.add(partSnap, statusDamaged, fmt.Sprintf("the snapshot at index %d names the voters %x, but the database has %x",
			start.Index, start.ConfState.GetVoters(), want.GetVoters()))
	}
	if got := v.db.ConfState; got != nil && !raftactor.SameMembers(got, want) {
		v.add(partDatabase, statusNote, fmt.Sprintf("its confState record names the voters %x instead of %x; troupe "+
			"corrects it at its next start", got.GetVoters(), want.GetVoters()))
	}
}

func (v *verifier) state() raftactor.DatabaseState {
	return raftactor.DatabaseState{Index: v.db.Index, Term: v.db.Term, Membership: v.db.Membership}
}

func (v *verifier) files() walmatch.Dir {
	return walmatch.Dir{Disk: disk.ReadOnly(), Data: v.dir, WAL: v.walDir}
}
