package dbread

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// SnapshotInfo is what a database says about itself.
type SnapshotInfo struct {
	// Index and Term identify the last entry that it includes.
	Index proto.Index
	Term  proto.Term
	// Membership is the membership as of Index. The database has no cluster ID, so InspectSnapshot leaves that 0.
	Membership *proto.Membership
	// AuthEnabled reports whether authentication is on.
	AuthEnabled bool
}

// InspectSnapshot checks a database received from a peer, without changing it. It returns ErrFileDamaged if the file is
// truncated, its pages do not form a valid tree, or a record cannot be decoded or does not match its checksum.
// A database from etcd has no checksums, so a changed byte inside a client's key or value goes unnoticed there.
func InspectSnapshot(path string) (SnapshotInfo, error) {
	info, err := inspectSnapshot(path)
	if err != nil {
		return SnapshotInfo{}, dbfile.WithFinding(path, fmt.Errorf("snapshot %s: %w", path, err))
	}
	return info, nil
}

func inspectSnapshot(path string) (info SnapshotInfo, err error) {
	f, err := os.Open(path)
	if err != nil {
		return info, err
	}
	var keys keyInspector
	err = boltfile.Inspect(f, "", &keys, func(view dbfile.FileView, found boltfile.Condition) error {
		if found.TornHeader {
			return fmt.Errorf("%w: one of the two bbolt headers is invalid", dbfile.ErrDamaged)
		}
		if _, err := keys.result(); err != nil {
			return fmt.Errorf("%w; if this repeats, the sender's database is damaged: choose another leader with "+
				"`troupectl move-leader MEMBER`, or overwrite the affected key and compact", err)
		}
		r := &Buckets{View: view}
		err := errors.Join(r.readLeases(), r.readAlarms(), r.readAuthRecords())
		if err == nil {
			info, err = ReadSnapshotInfo(view)
		}
		return err
	})
	return info, err
}

// keyInspector checks the records of the key bucket. It implements boltfile.Records.
type keyInspector struct {
	parts []*inspectedKeys
	// pile, if it is not nil, gets the sorted records for hashContent. Otherwise no record is kept.
	pile *runPile
}

// inspectedKeys is what one goroutine found.
type inspectedKeys struct {
	revision proto.Revision
	err      error
	sorter   recordSorter
}

// Part implements boltfile.Records.
func (k *keyInspector) Part() func(key, value []byte, offset int64) {
	part := &inspectedKeys{sorter: recordSorter{pile: k.pile}}
	k.parts = append(k.parts, part)
	return func(key, value []byte, offset int64) {
		record, ok := parseKeyRecord(key, value)
		if !ok && part.err == nil {
			part.err = damagedRecord(proto.BucketKey, key, errors.New("not a revision of a key"))
		}
		part.revision = max(part.revision, record.Version.Main)
		if k.pile != nil {
			extent{offset, int64(len(value))}.storeIn(&record)
			part.sorter.add(&record)
		}
	}
}

// result returns the highest revision, or names a damaged record.
func (k *keyInspector) result() (revision proto.Revision, err error) {
	for _, part := range k.parts {
		revision, err = max(revision, part.revision), cmp.Or(err, part.err)
	}
	return revision, err
}

// ReadSnapshotInfo reads what a database says about itself.
func ReadSnapshotInfo(view dbfile.FileView) (SnapshotInfo, error) {
	r := &Buckets{View: view}
	for _, read := range []func() error{r.readMeta, r.readMembers, r.readCluster, r.readAuth} {
		if err := read(); err != nil {
			return SnapshotInfo{}, err
		}
	}
	return SnapshotInfo{Index: r.Index, Term: r.Term, Membership: r.Membership, AuthEnabled: r.AuthEnabled}, nil
}

// DatabaseInfo describes a database that passed its checks.
type DatabaseInfo struct {
	SnapshotInfo
	// Revision is the revision at which a member would start.
	Revision proto.Revision
	Leases   int
	Alarms   []codec.Alarm
	// RestoreFloor is the least revision at which a restore should start, or 0.
	RestoreFloor proto.Revision
	// Verified reports that checksums cover all records. It is false if another program wrote last.
	Verified bool
	// TornHeader reports that one of the two meta pages is invalid, as after a crash during a commit.
	TornHeader bool
	// ConfState is the confState record, nil if there is none. It can be another cluster's: Membership is what counts.
	ConfState *raftpb.ConfState
	// AuthRecords are the records of the three auth buckets.
	AuthRecords []proto.BucketWrite
}

// InspectDatabase checks f and closes it. evidence is that of an earlier finding, or "".
func InspectDatabase(f *os.File, evidence string) (DatabaseInfo, error) {
	db, err := inspectDatabase(f, evidence, &keyInspector{})
	return db.DatabaseInfo, err
}

// Inspected is a database that has passed its checks, with what a restore needs so as not to read it again.
type Inspected struct {
	DatabaseInfo
	// ContentHash is the result of hashContent, or nil if nobody has asked for it.
	ContentHash []byte
	// Condition is for boltfile.RewriteInspected.
	Condition boltfile.Condition
}

// InspectForRestore is InspectDatabase for the copy of a backup. With withHash, the same walk also hashes the content.
func InspectForRestore(f *os.File, withHash bool) (Inspected, error) {
	var keys keyInspector
	if withHash {
		keys.pile = newRunPile()
	}
	return inspectDatabase(f, "", &keys)
}

func inspectDatabase(f *os.File, evidence string, keys *keyInspector) (db Inspected, err error) {
	err = boltfile.Inspect(f, evidence, keys, func(view dbfile.FileView, found boltfile.Condition) (err error) {
		db.DatabaseInfo, err = readDatabaseInfo(view, keys)
		db.TornHeader = found.TornHeader
		db.Verified = found.Verified
		db.Condition = found
		if err == nil && keys.pile != nil {
			db.ContentHash, err = hashContent(view, keys)
		}
		return err
	})
	return db, dbfile.WithFinding(f.Name(), err)
}

// InspectView is InspectDatabase for the commit that a view of an open database sees.
func InspectView(view dbfile.FileView) (DatabaseInfo, error) {
	var keys keyInspector
	if err := boltfile.InspectView(view, &keys); err != nil {
		return DatabaseInfo{}, err
	}
	return readDatabaseInfo(view, &keys)
}

func readDatabaseInfo(view dbfile.FileView, keys *keyInspector) (info DatabaseInfo, err error) {
	r := &Buckets{View: view}
	if err := errors.Join(r.readMeta(), r.readLeases(), r.readAlarms(), r.readAuthRecords()); err != nil {
		return info, err
	}
	info = DatabaseInfo{Revision: max(r.Scheduled, r.Finished, 1), Leases: len(r.Leases), Alarms: r.Alarms}
	info.ConfState = r.ConfState
	info.AuthRecords = r.AuthRecords
	floor, err := r.number(proto.BucketMeta, schema.MetaRestoreFloor)
	if err != nil {
		return info, err
	}
	info.RestoreFloor = proto.Revision(floor)
	if info.SnapshotInfo, err = ReadSnapshotInfo(view); err != nil {
		return info, err
	}
	revision, err := keys.result()
	info.Revision = max(info.Revision, revision)
	return info, err
}
