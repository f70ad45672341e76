package snapshot

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/proto"
	"troupe/storeactor"
)

// mixedHistory has enough records for several sorted runs, and enough bytes that a restore stores a freelist.
func mixedHistory() []proto.BucketWrite {
	records := []proto.BucketWrite{lease(7, 3)}
	for revision := int64(2); revision < 20_000; revision++ {
		key := string(binary.BigEndian.AppendUint64(nil, uint64(revision))) + "_" + number(0)
		pair := &mvccpb.KeyValue{Key: fmt.Append(nil, "k", revision*7919%3001)}
		if revision%5 == 0 {
			key += "t"
		} else {
			size := revision % 300
			if revision%499 == 0 {
				size = 600_000
			}
			pair.Value = []byte(strings.Repeat(string(rune('a'+revision%26)), int(size)))
			pair.CreateRevision, pair.ModRevision, pair.Version, pair.Lease = 2, revision, 1, revision%2*7
		}
		records = append(records, record(proto.BucketKey, key, encode(pair)))
	}
	return records
}

// Members that different releases have restored from one file must form a cluster. The IDs are those of 0.13.0.
func TestRestore_GivesTheIDsOfEarlierReleases(t *testing.T) {
	for name, c := range map[string]struct {
		records []proto.BucketWrite
		cluster string
	}{
		"no keys":        {nil, "b69edb39f80c5f6f"},
		"a few keys":     {[]proto.BucketWrite{put(2, "b", "1"), put(3, "a", "2"), deletion(4, "b")}, "282ab9fa1d158219"},
		"a long history": {mixedHistory(), "eefb037427168a78"},
	} {
		r := restored(t, backupOf(t, c.records...))
		if r.ClusterID != c.cluster {
			t.Errorf("%s: the cluster is %s, want %s", name, r.ClusterID, c.cluster)
		}
		db, err := storeactor.InspectDatabase(r.DataDir+"/member/snap/db", "")
		if err != nil || !db.Verified || db.TornHeader || int64(db.Revision) != r.Revision {
			t.Errorf("%s: %+v, %v", name, db, err)
		}
	}
}

func TestCheckedCopy_RefusesAFileThatHasChanged(t *testing.T) {
	database := restored(t, backupOf(t, put(2, "a", "1"))).DataDir + "/member/snap/db"
	checked, err := storeactor.CheckCopy(database, false)
	must(t, err)
	must(t, storeactor.BumpDatabase(database, 1))
	err = checked.Reset(storeactor.SnapshotInfo{Index: 1, Term: 1}, nil, 0)
	if !strings.Contains(fmt.Sprint(err), "has changed") {
		t.Errorf("got %v", err)
	}
}
