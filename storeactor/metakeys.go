package storeactor

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"troupe/proto"
)

// Keys of the meta, auth and cluster buckets that the store uses itself. The names and formats are etcd's.
var (
	metaConsistentIndex = []byte("consistent_index")    // 8 bytes big endian
	metaTerm            = []byte("term")                // 8 bytes big endian, never written when 0
	metaConfState       = []byte("confState")           // JSON of raftpb.ConfState
	metaScheduled       = []byte("scheduledCompactRev") // revision bytes {rev, 0}
	metaFinished        = []byte("finishedCompactRev")  // revision bytes {rev, 0}
	metaStorageVersion  = []byte("storageVersion")      // "3.7.0"
	authRevisionKey     = []byte("authRevision")        // 8 bytes big endian
	authEnabledKey      = []byte("authEnabled")         // one byte, 1 or 0
	clusterVersionKey   = []byte("clusterVersion")      // "3.7.0"
	clusterDowngradeKey = []byte("downgrade")           // JSON
)

// metaOutsideHash reports whether Hash leaves out that key of the meta bucket: these three differ between members that
// hold the same data.
func metaOutsideHash(key []byte) bool {
	return bytes.Equal(key, metaTerm) || bytes.Equal(key, metaConsistentIndex) || bytes.Equal(key, metaStorageVersion)
}

// compactionRecords are the two compaction records of the meta bucket, -1 when there is none; a compaction at 0 is
// legal, once.
type compactionRecords struct {
	scheduled, finished proto.Revision
}

// readCompactions reads the two compaction records.
func readCompactions(view FileView) (compactionRecords, error) {
	records := compactionRecords{scheduled: -1, finished: -1}
	for _, r := range []struct {
		key []byte
		to  *proto.Revision
	}{{metaScheduled, &records.scheduled}, {metaFinished, &records.finished}} {
		value, found, err := view.Append(nil, proto.BucketMeta, r.key)
		if err != nil {
			return records, err
		}
		if !found {
			continue
		}
		if len(value) < revisionKeyBytes {
			return records, fmt.Errorf("%w: %s has %d bytes", ErrFileDamaged, r.key, len(value))
		}
		*r.to = proto.Revision(binary.BigEndian.Uint64(value))
	}
	return records, nil
}
