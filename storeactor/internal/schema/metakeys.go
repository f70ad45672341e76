package schema

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Keys of the meta, auth and cluster buckets that the store uses itself. The names and formats are etcd's.
var (
	MetaConsistentIndex          = []byte("consistent_index")    // 8 bytes big endian
	MetaTerm                     = []byte("term")                // 8 bytes big endian, never written when 0
	MetaConfState                = []byte("confState")           // JSON of raftpb.ConfState
	MetaScheduled                = []byte("scheduledCompactRev") // revision bytes {rev, 0}
	MetaFinished                 = []byte("finishedCompactRev")  // revision bytes {rev, 0}
	MetaStorageVersion           = []byte("storageVersion")      // "3.7.0"
	MetaRestoreFloor             = []byte("troupeRestoreFloor")  // 8 bytes big endian; etcd does not know it
	AuthRevisionKey              = []byte("authRevision")        // 8 bytes big endian
	AuthEnabledKey               = []byte("authEnabled")         // one byte, 1 or 0
	ClusterVersionKey            = []byte("clusterVersion")      // "3.7.0"
	ClusterDowngradeKey          = []byte("downgrade")           // JSON
	ClusterPendingReplacementKey = []byte("troupeVacancy")       // proto.Membership.Vacancy; etcd does not know it
)

// MetaOutsideHash reports whether Hash leaves out that key of the meta bucket: these three differ between members that
// hold the same data.
func MetaOutsideHash(key []byte) bool {
	return bytes.Equal(key, MetaTerm) || bytes.Equal(key, MetaConsistentIndex) || bytes.Equal(key, MetaStorageVersion)
}

// CompactionRecords are the two compaction records of the meta bucket, -1 when there is none; a compaction at 0 is
// legal, once.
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
