package data

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// snapFileBytesMax limits the size of a .snap file, because the check reads the whole file into memory. Real files are
// far smaller.
const snapFileBytesMax = 512 << 20

const noChecksums = "no valid checksums, because etcd, a tool or a troupe before 0.5 wrote it last, so a changed " +
	"value goes unnoticed"

// verifier reports on one data directory.
type verifier struct {
	report
	*member
	// expendable are the paths of corrupt .snap files, which troupe does not need for a start.
	expendable []string
}

// verify checks one data directory. Corruption is described in the report. verify returns an error only if the
// directory cannot be examined.
func verify(dir, walDir string) (*report, error) {
	m, err := openMember(dir, walDir)
	if err != nil {
		return nil, err
	}
	defer m.close()
	return m.verify()
}

func (m *member) verify() (*report, error) {
	v, err := m.examine()
	if err != nil {
		return nil, err
	}
	v.describePeers()
	v.Remedies = v.remedies()
	return &v.report, nil
}

func (m *member) examine() (*verifier, error) {
	v := &verifier{member: m, Starts: m.Refusal() == nil}
	v.describeDatabase()
	v.describeWAL()
	if err := v.checkSnapFiles(); err != nil {
		return nil, err
	}
	v.describePair()
	v.describeFindings()
	return v, nil
}

// describePeers adds notes to the report if the cluster may have other members. They warn that one directory alone does
// not show which member to continue from.
func (v *verifier) describePeers() {
	if v.Log == nil || !v.mayHavePeers() {
		return
	}
	v.add(partWAL, statusNote, "other members may hold later writes, and one directory cannot show how many; pass all "+
		"at once to rank them")
	if tail := v.Log.LastIndex - v.Log.CommitIndex; tail > 0 && v.Starts {
		v.add(partWAL, statusNote, fmt.Sprintf("entries after the commit index, which may be acknowledged writes, and "+
			"which --force-new-cluster gives up: %d", tail))
	}
}

func (v *verifier) describeDatabase() {
	db := v.Database
	switch {
	case v.DatabaseErr != nil:
		v.addFailure(partDatabase, v.DatabaseErr)
	case db != nil:
		v.describeSoundDatabase(db)
	case proto.IsIOFailure(v.Refusal()):
		v.add(partDatabase, statusNote, "it is missing or empty")
	case !v.Starts:
		v.add(partDatabase, statusDamaged, "it is missing or empty")
	case v.WAL != nil:
		v.add(partDatabase, statusHarmless, "it is missing or empty; the next start rebuilds it from the WAL")
	}
}

func (v *verifier) describeSoundDatabase(db *storeactor.DatabaseInfo) {
	v.add(partDatabase, statusOK, fmt.Sprintf("%s: revision %d, applied index %d", filepath.Base(v.DatabasePath),
		db.Revision, db.Index))
	v.Verified = db.Verified
	switch renewed := v.renewedChecksums(); {
	case !db.Verified:
		v.add(partDatabase, statusNote, "it has "+noChecksums)
	case renewed != "":
		v.add(partDatabase, statusNote, "its records match "+renewed)
	default:
		v.add(partDatabase, statusOK, "checksums vouch for all records")
	}
	if v.DatabasePath != v.files.Database() {
		v.add(partDatabase, statusNote, "the next start finishes installing this snapshot from the leader")
	}
	if v.ObsoleteErr != nil {
		v.add(partDatabase, statusHarmless, v.ObsoleteErr.Error()+"; the snapshot replaces that file")
	}
	if db.TornHeader {
		v.add(partDatabase, statusNote, "one meta page is invalid, as after a crash; the other one is used")
	}
	for _, alarm := range db.Alarms {
		v.add(partDatabase, statusNote, fmt.Sprintf("alarm %s is raised for member %s", alarm.Type, alarm.Member))
	}
}

func (v *verifier) describeWAL() {
	damage, damaged := errors.AsType[*raftactor.LogDamage](v.WALErr)
	switch {
	case damaged && !proto.IsIOFailure(v.WALErr):
		v.add(partWAL, statusDamaged, describeDamage(damage))
	case v.WALErr != nil:
		v.addFailure(partWAL, v.WALErr)
	case v.WAL != nil:
		v.describeSoundWAL(v.WAL)
	case v.Second != nil:
		v.add(partWAL, statusNote, "the restored WAL is in the data directory; troupe moves it at its next start")
	case v.State().Index > 0:
		v.add(partWAL, statusNote, "there is none; a start with the restore's --initial-cluster and token creates it")
	default:
		v.add(partWAL, statusNote, "there is none, and no data; troupe starts as a new member")
	}
}

func (v *verifier) describeSoundWAL(w *raftactor.Recovered) {
	end := walmatch.EndOf(w)
	v.Log = &logEnd{LastTerm: end.Term, LastIndex: end.Index, CommitIndex: proto.Index(w.HardState.GetCommit())}
	v.add(partWAL, statusOK, fmt.Sprintf("member %s of cluster %s: snapshot index %d, commit index %d, last %s",
		w.Meta.Member, w.Meta.Cluster, w.Start.Index, w.HardState.GetCommit(), end))
	for _, damage := range w.Harmless {
		v.add(partWAL, statusHarmless, describeDamage(damage)+"; a start does not need this part")
	}
	if w.OriginalLast > 0 {
		v.add(partWAL, statusNote, fmt.Sprintf("it is a copy that lacks the end of its original, which had reached index %d",
			w.OriginalLast))
	} else if w.Repaired {
		v.add(partWAL, statusNote, "the tail is torn, as after a crash; the next start cuts it off")
	}
}

func describeDamage(d *raftactor.LogDamage) string {
	return fmt.Sprintf("%s at offset %d: %s", filepath.Base(d.File), d.Offset, d.Reason)
}

func (v *verifier) checkSnapFiles() error {
	names, err := raftactor.ListSnapFiles(disk.ReadOnly(), v.files.Snap())
	if err != nil {
		return cmp.Or(explainAccessError(err), failedRead(err), err)
	}
	var valid []string
	for _, name := range names {
		path := filepath.Join(v.files.Snap(), name)
		err := checkSnapFile(path)
		if err == nil {
			valid = append(valid, name)
			continue
		}
		if err := explainAccessError(err); err != nil {
			return err
		}
		if proto.IsIOFailure(err) {
			v.add(partSnap, statusUnknown, err.Error())
			continue
		}
		v.add(partSnap, statusHarmless, err.Error())
		v.expendable = append(v.expendable, path)
	}
	if len(valid) == len(names) {
		v.add(partSnap, statusOK, fmt.Sprintf(".snap files checked: %d", len(names)))
	}
	if v.WAL != nil && v.WAL.Start.Index > 0 {
		if name := walmatch.SnapFile(v.WAL); !slices.Contains(valid, name) {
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

func (v *verifier) describePair() {
	db := v.State()
	switch {
	case errors.Is(v.PairErr, raftactor.ErrOldEtcd):
		v.add(partConsistency, statusRefused, v.PairErr.Error())
	case v.PairErr != nil:
		v.addFailure(partConsistency, v.PairErr)
	case v.WAL == nil || v.Database == nil:
	case slices.Contains(db.Membership.Removed, v.WAL.Meta.Member):
		v.Starts = false
		v.add(partConsistency, statusRefused, "this member was removed from its cluster and cannot rejoin")
	default:
		v.add(partConsistency, statusOK, fmt.Sprintf("committed entries to replay: %d",
			max(proto.Index(v.WAL.HardState.GetCommit()), db.Index)-db.Index))
		v.checkConfStates()
	}
}

// checkConfStates compares the database's membership with the two stored copies of raft's ConfState, which are in the
// WAL's snapshot and in the database. A mismatch in the database's copy does not count as corruption, because etcdutl's
// restore leaves the old ConfState there, and etcd never reads it.
func (v *verifier) checkConfStates() {
	db, start := v.State(), v.WAL.Start
	want := raftactor.ConfStateOf(db.Membership)
	if raftactor.SnapshotConfIsWrong(v.WAL, db) {
		v.add(partSnap, statusHarmless, fmt.Sprintf("the snapshot at index %d names the voters %x, but the database has %x. "+
			"Start troupe on this directory once before you run etcd 3.6 or etcd's --force-new-cluster on it",
			start.Index, start.ConfState.GetVoters(), want.GetVoters()))
	}
	if got := v.Database.ConfState; got != nil && !raftactor.SameMembers(got, want) {
		v.add(partDatabase, statusNote, fmt.Sprintf("its confState record names the voters %x instead of %x; troupe "+
			"corrects it at its next start", got.GetVoters(), want.GetVoters()))
	}
}
