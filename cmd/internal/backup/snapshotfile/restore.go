package snapshotfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// RestoreOptions are the flags of `etcdutl snapshot restore`.
type RestoreOptions struct {
	Name, InitialCluster, PeerURLs, Token string
	// Members and Self, unless empty, describe the new cluster in place of those four.
	Members []proto.Member
	Self    raftactor.LogMeta
	// DataDir defaults to NAME.etcd and WALDir to member/wal in it. Both must be empty or absent.
	DataDir, WALDir string
	SkipHashCheck   bool
	// BumpRevision, if positive, is added to the revision, which is then marked as compacted.
	BumpRevision uint64
	// SourceWALDir is the WAL for a member's database, its own or another member's. The default is the one beside it.
	SourceWALDir string
	// WALEntries defaults to WALAuto.
	WALEntries WALEntries
}

// Restored describes a new data directory.
type Restored struct {
	Snapshot  Info   `json:"snapshot"`
	DataDir   string `json:"data_dir"`
	WALDir    string `json:"wal_dir"`
	MemberID  string `json:"member_id"`
	ClusterID string `json:"cluster_id"`
	Revision  int64  `json:"revision"`
	// SourceWAL is nil for a backup.
	SourceWAL *SourceWAL `json:"source_wal,omitempty"`
}

// Restore creates the data directory of one member of a new cluster. After a failure nothing of it is left.
func Restore(ctx context.Context, path string, o RestoreOptions, progress Progress) (Restored, error) {
	if err := o.checkWALOptions(); err != nil {
		return Restored{}, err
	}
	return restore(ctx, o, func(database string, members int, r *Restored) error {
		err := Write(ctx, database, func(w io.Writer) (err error) {
			r.Snapshot, err = extract(ctx, w, path, o.SkipHashCheck, progress)
			return err
		}, nil)
		if err == nil {
			err = checkStoredFinding(path, database)
		}
		if err == nil {
			r.SourceWAL, err = o.applySourceWAL(ctx, path, database, r.Snapshot, members)
		}
		return err
	})
}

// RestoreFrom is Restore for a database that build creates, and need not sync. members is the size of the new cluster.
func RestoreFrom(ctx context.Context, o RestoreOptions, build func(database string, members int) error) (
	Restored, error) {
	return restore(ctx, o, func(database string, members int, r *Restored) error {
		if err := build(database, members); err != nil {
			return err
		}
		info, err := os.Stat(database)
		if err == nil {
			r.Snapshot.Bytes = info.Size()
		}
		return err
	})
}

func restore(ctx context.Context, o RestoreOptions, build func(database string, members int, r *Restored) error) (
	r Restored, err error) {
	members, self, err := o.members(ctx)
	if err != nil {
		return r, err
	}
	s, err := newStaging(cmp.Or(o.DataDir, o.Name+".etcd"), o.WALDir)
	if err != nil {
		return r, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.discard())
		}
	}()
	if err := s.create(); err != nil {
		return r, err
	}
	r = Restored{DataDir: s.dataDir, WALDir: s.walDir, MemberID: self.Member.String(), ClusterID: self.Cluster.String()}
	database := filepath.Join(s.snap(), "db")
	if err := build(database, len(members), &r); err != nil {
		return r, err
	}
	if err := errors.Join(syncPath(database), syncPath(s.snap())); err != nil {
		return r, err
	}
	start, writes, err := raftactor.CreateRestoredLog(disk.OS(), s.wal(), s.snap(), self, members)
	if err != nil {
		return r, fmt.Errorf("create the WAL: %w", err)
	}
	position := storeactor.SnapshotInfo{Index: start.Index, Term: start.Term}
	db, err := storeactor.ResetDatabase(database, position, writes, o.BumpRevision)
	if err = cmp.Or(err, context.Cause(ctx)); err != nil {
		return r, err
	}
	r.Snapshot.describe(db)
	r.Revision = r.Snapshot.Revision + int64(o.BumpRevision)
	return r, s.commit()
}
