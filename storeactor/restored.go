package storeactor

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// Restored is everything that a starting member reads from its database, together with View, the reference-counted read
// transaction through which it was read. Restore creates it. Spawn takes ownership of it, including the only reference
// to View.
type Restored struct {
	// Index and Term are the consistent index and its term; both 0 in a fresh file.
	Index proto.Index
	Term  proto.Term
	// ConfState is the decoded confState record, nil when there is none.
	ConfState *raftpb.ConfState
	// Scheduled and Finished are the revisions of the last scheduled and the last finished compaction, or -1 if there is
	// none. 0 cannot stand for none, because one compaction at revision 0 is legal.
	Scheduled, Finished proto.Revision
	// Keys is the in-memory index that was built from the key bucket.
	Keys *restoredKeys
	// Leases is the lease bucket.
	Leases []proto.Lease
	// Alarms is the alarm bucket.
	Alarms []Alarm
	// Membership holds the members, the removed IDs, the cluster version and the downgrade state. Its ClusterID is 0,
	// because the database does not store that.
	Membership *proto.Membership
	// AuthEnabled and AuthRevision are read from the auth bucket.
	AuthEnabled  bool
	AuthRevision uint64
	// View is a read handle on the commit that was read, and Sizes holds the database's sizes at that commit.
	View  FileView
	Sizes FileSizes

	auth []proto.BucketWrite // the records of the three auth buckets
}

// restoredKeys is a fully built index. In the released API, Restored.Keys has this type of this package. That is why
// Restored cannot be an alias of mvcc.Restored.
type restoredKeys mvcc.RestoredKeys

// Restore reads everything that a start needs from a database that troupe, or etcd 3.4 or later, has written.
// cacheBytes bounds the cache of values, and 0 selects the default. On success, the caller owns the read handle in
// the result's View.
func Restore(file File, cacheBytes int64) (*Restored, error) {
	r, err := mvcc.Restore(file, cacheBytes)
	if err != nil {
		return nil, err
	}
	return &Restored{
		Index: r.Index, Term: r.Term, ConfState: r.ConfState, Scheduled: r.Scheduled, Finished: r.Finished,
		Keys: (*restoredKeys)(r.Keys), Leases: r.Leases, Alarms: r.Alarms, Membership: r.Membership,
		AuthEnabled: r.AuthEnabled, AuthRevision: r.AuthRevision, View: r.View, Sizes: r.Sizes, auth: r.AuthRecords,
	}, nil
}

// internal converts r back to an mvcc.Restored, including any changes that the caller has made to r.
func (r *Restored) internal() *mvcc.Restored {
	return &mvcc.Restored{Keys: (*mvcc.RestoredKeys)(r.Keys), Sizes: r.Sizes,
		Index: r.Index, Term: r.Term, ConfState: r.ConfState, Scheduled: r.Scheduled, Finished: r.Finished,
		Leases: r.Leases, Alarms: r.Alarms, Membership: r.Membership,
		AuthEnabled: r.AuthEnabled, AuthRevision: r.AuthRevision, View: r.View, AuthRecords: r.auth}
}

// Put commits one record to the file that r was read from, and renews r's read handle. It must be called before
// Spawn, and only for a record from which the store derives no state. If it returns ErrDiskFull, nothing has changed.
func (r *Restored) Put(file File, record proto.BucketWrite) error {
	r.View.Release() // a commit that remaps the file would wait for this handle
	r.View = nil
	err := dbfile.Commit(file.Begin, record)
	view, viewErr := file.View()
	if viewErr != nil {
		return viewErr
	}
	r.View, r.Sizes = view, file.Sizes()
	return err
}

// Revision returns the revision of the database.
func (r *Restored) Revision() proto.Revision {
	return max((*mvcc.RestoredKeys)(r.Keys).Revision(), r.Scheduled, r.Finished)
}
