package schema

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Keys of the meta, auth and cluster buckets that the store uses itself. The two keys whose names begin with "troupe"
// exist only in troupe. All the others have etcd's names and formats.
var (
	MetaConsistentIndex          = []byte("consistent_index")    // 8 bytes big endian
	MetaTerm                     = []byte("term")                // 8 bytes big endian, never written when 0
	MetaConfState                = []byte("confState")           // JSON of raftpb.ConfState
	MetaScheduled                = []byte("scheduledCompactRev") // revision bytes {rev, 0}
	MetaFinished                 = []byte("finishedCompactRev")  // revision bytes {rev, 0}
	MetaStorageVersion           = []byte("storageVersion")      // "3.7.0"
	MetaRestoreFloor             = []byte("troupeRestoreFloor")  // 8 bytes big endian; only troupe uses this key
	AuthRevisionKey              = []byte("authRevision")        // 8 bytes big endian
	AuthEnabledKey               = []byte("authEnabled")         // one byte, 1 or 0
	ClusterVersionKey            = []byte("clusterVersion")      // "3.7.0"
	ClusterDowngradeKey          = []byte("downgrade")           // JSON
	ClusterPendingReplacementKey = []byte("troupeVacancy")       // proto.Membership.Vacancy; only troupe uses this key
)

// MetaOutsideHash reports whether the database's hash leaves out the given key of the meta bucket. The values of the
// three keys that it leaves out can differ between members that have the same data.
func MetaOutsideHash(key []byte) bool {
	return bytes.Equal(key, MetaTerm) || bytes.Equal(key, MetaConsistentIndex) || bytes.Equal(key, MetaStorageVersion)
}

// CompactionRecords has the revisions of the last scheduled and the last finished compaction, from the meta bucket. A
// missing record is -1 and not 0, because a first compaction at revision 0 is legal.
type CompactionRecords struct {
	Scheduled, Finished proto.Revision
}

// ReadCompactions reads the two compaction records.
func ReadCompactions(view dbfile.FileView) (CompactionRecords, error) {
	records := CompactionRecords{Scheduled: -1, Finished: -1}
	for _, r := range []struct {
		key []byte
		to  *proto.Revision
	}{{MetaScheduled, &records.Scheduled}, {MetaFinished, &records.Finished}} {
		value, found, err := view.Append(nil, proto.BucketMeta, r.key)
		if err != nil {
			return records, err
		}
		if !found {
			continue
		}
		if len(value) < RevisionKeyBytes {
			return records, fmt.Errorf("%w: %s has %d bytes", dbfile.ErrDamaged, r.key, len(value))
		}
		*r.to = proto.Revision(binary.BigEndian.Uint64(value))
	}
	return records, nil
}
