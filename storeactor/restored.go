package storeactor

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// Restored is everything a start reads from the file, and the read handle that belongs to it. Restore makes it; Spawn
// takes it over, with the handle's one reference.
type Restored struct {
	// Index and Term are the consistent index and its term; both 0 in a fresh file.
	Index proto.Index
	Term  proto.Term
	// ConfState is the decoded confState record, nil when there is none.
	ConfState *raftpb.ConfState
	// Scheduled and Finished are the compaction records, -1 when there is none: a compaction at 0 is legal, once.
	Scheduled, Finished proto.Revision
	// Keys is what the index builder made of the key bucket.
	Keys *restoredKeys
	// Leases is the lease bucket.
	Leases []proto.Lease
	// Alarms is the alarm bucket.
	Alarms []Alarm
	// Membership holds members, removed ids, cluster version and downgrade; ClusterID is not in the file and stays 0.
	Membership *proto.Membership
	// AuthEnabled and AuthRevision are the auth bucket's.
	AuthEnabled  bool
	AuthRevision uint64
	// View is a read handle on what was read, Sizes its sizes.
	View  FileView
	Sizes FileSizes

	auth []proto.BucketWrite // the records of the three auth buckets
}

// restoredKeys is a finished index. The released API has this package's type in Restored.Keys, which is why Restored is
// not an alias.
type restoredKeys mvcc.RestoredKeys

// Restore reads everything a start needs out of the file, written by us or by etcd 3.4 or later. cacheBytes bounds the
// values that are kept in memory later; 0 is the default. On success the caller owns the read handle in the answer.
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

// internal converts r back, with what the caller has changed in it.
func (r *Restored) internal() *mvcc.Restored {
	return &mvcc.Restored{Keys: (*mvcc.RestoredKeys)(r.Keys), Sizes: r.Sizes,
		Index: r.Index, Term: r.Term, ConfState: r.ConfState, Scheduled: r.Scheduled, Finished: r.Finished,
		Leases: r.Leases, Alarms: r.Alarms, Membership: r.Membership,
		AuthEnabled: r.AuthEnabled, AuthRevision: r.AuthRevision, View: r.View, AuthRecords: r.auth}
}

// Put commits one record to the file that r was read from, before Spawn, and renews r's read handle. It is for records
// that the store keeps no state of. After ErrDiskFull nothing has changed.
func (r *Restored) Put(file File, record proto.BucketWrite) error {
	r.View.Release() // a commit that maps the file again waits for all handles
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
