package walmatch

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

type unreadableDisk struct{ disk.Disk }

func (unreadableDisk) Open(name string) (disk.File, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EIO}
}

func (unreadableDisk) List(dir string) ([]string, error) {
	return nil, &fs.PathError{Op: "list", Path: dir, Err: syscall.EIO}
}

func usedDatabase(index proto.Index) raftactor.DatabaseState {
	return raftactor.DatabaseState{Index: index, Term: 2, Membership: &proto.Membership{Members: []proto.Member{{ID: 1}}}}
}

func TestDir_TakesNoFailedReadForAResponse(t *testing.T) {
	root := t.TempDir()
	d := Dir{Disk: unreadableDisk{}, Data: filepath.Join(root, "data"), WAL: filepath.Join(root, "wal")}
	db := usedDatabase(5)
	ahead := &raftactor.Recovered{Meta: raftactor.LogMeta{Member: 1}, Start: raftactor.SnapshotRecord{Index: 9}, After: 9}
	_, secondErr := d.LookUpSecondWAL(db)
	for name, err := range map[string]error{
		"LostBoth": d.LostBoth(), "LostWAL": d.LostWAL(db), "LookUpSecondWAL": secondErr,
		"MatchBoth": d.MatchBoth(ahead, nil, db), "Examine": d.Examine().Refusal(),
	} {
		if !proto.IsIOFailure(err) || IsDamage(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMatchBoth_ConfirmsAWALBehindItsDatabaseOnlyIfTroupeWroteIt(t *testing.T) {
	for name, c := range map[string]struct {
		wal  raftactor.Recovered
		lost bool
	}{
		"a crash of etcd":                {raftactor.Recovered{Repaired: true}, false},
		"a crash of etcd after troupe":   {raftactor.Recovered{Noted: true}, false},
		"a lost tail":                    {raftactor.Recovered{Noted: true, Repaired: true}, true},
		"a copy that took the WAL first": {raftactor.Recovered{Noted: true, OriginalLast: 5}, true},
	} {
		c.wal.Meta.Member = 1
		c.wal.After = 4
		if err := (Dir{}).MatchBoth(&c.wal, nil, usedDatabase(5)); err == nil || IsDamage(err) != c.lost {
			t.Errorf("%s: %v", name, err)
		}
	}
}
