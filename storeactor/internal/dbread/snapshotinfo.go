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

// SnapshotInfo is the metadata stored in a database: its position in the raft log, its membership, and whether
// authentication is on.
type SnapshotInfo struct {
	// Index and Term identify the last raft entry that was applied to the database.
	Index proto.Index
	Term  proto.Term
	// Membership is the membership as of Index. A database stores no cluster ID, so InspectSnapshot leaves that ID 0.
	Membership *proto.Membership
	// AuthEnabled reports whether authentication is on.
	AuthEnabled bool
}

// InspectSnapshot checks a database received from a peer, without changing it. It returns an error that wraps
// dbfile.ErrDamaged if the file is truncated, one of its two meta pages is invalid, its pages do not form a valid tree,
// or a record cannot be decoded or does not match its checksum.
//
// A database written by etcd has no checksums. In such a database, a changed byte inside a client's key or value goes
// unnoticed.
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
	// pile, if not nil, collects the records in sorted runs for hashContent. If pile is nil, no records are kept.
	pile *runPile
}

// inspectedKeys holds one goroutine's share of the results of a keyInspector.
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

// result returns the highest revision in the key bucket, and an error if a record could not be decoded.
func (k *keyInspector) result() (revision proto.Revision, err error) {
	for _, part := range k.parts {
		revision, err = max(revision, part.revision), cmp.Or(err, part.err)
	}
	return revision, err
}

// ReadSnapshotInfo reads a database's position in the raft log, its membership, and whether authentication is on.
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
	// Revision is the revision at which a member would start with this database.
	Revision proto.Revision
	Leases   int
	Alarms   []codec.Alarm
	// RestoreFloor is the lowest revision at which a cluster restored from this database should start, or 0 if the
	// database stores no such limit.
	RestoreFloor proto.Revision
	// Verified reports that the checksum stored in the database matches all its records. It is false if another program,
	// such as etcd, was the last to change the records.
	Verified bool
	// TornHeader reports that one of the two meta pages is invalid, as after a crash during a commit.
	TornHeader bool
	// ConfState is the stored confState record, or nil if there is none. The record may stem from another cluster, so use
	// Membership to find the members.
	ConfState *raftpb.ConfState
	// AuthRecords are the records of the three auth buckets.
	AuthRecords []proto.BucketWrite
}

// InspectDatabase checks the database in f, and closes f. evidence is the Evidence of a proto.Finding, the record of
// corruption found earlier in this database, or "". The check fails as long as that corruption may still be present.
func InspectDatabase(f *os.File, evidence string) (DatabaseInfo, error) {
	db, err := inspectDatabase(f, evidence, &keyInspector{})
	return db.DatabaseInfo, err
}

// Inspected describes a database that has passed its checks. It includes the results that a restore needs, so that the
// restore does not have to read the whole file again.
type Inspected struct {
	DatabaseInfo
	// ContentHash is the result of hashContent. It is nil unless InspectForRestore was called with withHash.
	ContentHash []byte
	// Condition is the result of the page check, which boltfile.RewriteInspected takes as an argument.
	Condition boltfile.Condition
}

// InspectForRestore is like InspectDatabase, for the copy of a backup that is being restored. If withHash is true, it
// also computes ContentHash, from records that it collects during the same pass over the file.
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

// InspectView is like InspectDatabase, but checks an open database, as of the commit that view sees.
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
