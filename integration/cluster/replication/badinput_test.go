//go:build slow

package replication

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestBadInputOnThePeerPortHarmsNobody(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	load := c.StartWorkload(t, 1)
	for _, m := range c.Members {
		ctx := harness.Context(t, clustertest.Timeout)
		from, status := c.Others(m)[0], m.Status(t)
		encode := func(message *raftpb.Message) []byte {
			message.From, message.To = &from.ID, &m.ID
			data, err := proto.Marshal(message)
			check(t, err)
			return data
		}
		post := func(path string, cluster uint64, body []byte, want int) {
			t.Helper()
			r, err := http.NewRequestWithContext(ctx, http.MethodPost, m.PeerURL+path, bytes.NewReader(body))
			check(t, err)
			r.Close = true
			r.Header = http.Header{"X-Server-From": {fmt.Sprintf("%x", from.ID)}, "X-Server-Version": {"3.7.3"},
				"X-Min-Cluster-Version": {"3.0.0"}, "X-Etcd-Cluster-Id": {fmt.Sprintf("%x", cluster)}}
			response, err := http.DefaultClient.Do(r)
			check(t, err)
			defer response.Body.Close()
			if text, _ := io.ReadAll(response.Body); response.StatusCode != want || want >= 400 && len(text) == 0 {
				t.Errorf("%s: status %d %q, want %d", path, response.StatusCode, text, want)
			}
		}
		cluster, garbage := status.Header.ClusterId, bytes.Repeat([]byte{0xff}, 100)
		poison := encode(&raftpb.Message{Type: raftpb.MsgProp.Enum(), Entries: []*raftpb.Entry{{Data: garbage}}})
		post("/raft", cluster, garbage, http.StatusBadRequest)
		post("/raft", cluster+1, poison, http.StatusPreconditionFailed)
		post("/raft", cluster, poison, http.StatusNoContent)
		post("/raft/snapshot", cluster, garbage, http.StatusBadRequest)

		backup, err := m.Client(t).SnapshotWithVersion(ctx)
		check(t, err)
		database, err := io.ReadAll(backup.Snapshot)
		check(t, err)
		head := encode(&raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: &status.RaftTerm, Snapshot: &raftpb.Snapshot{
			Metadata: &raftpb.SnapshotMetadata{Index: new(status.RaftIndex + 1000), Term: &status.RaftTerm,
				ConfState: &raftpb.ConfState{Voters: []uint64{m.ID}}}}})
		post("/raft/snapshot", cluster, slices.Concat(binary.BigEndian.AppendUint64(nil, uint64(len(head))), head,
			database[:len(database)/2]), http.StatusInternalServerError)

		for _, line := range []string{"dropped an invalid raft message", "request cluster ID mismatch"} {
			if !m.Log().Wait(harness.Context(t, clustertest.Timeout), line) {
				t.Errorf("%s has not logged %q", m, line)
			}
		}
		for _, pattern := range []string{"tmp-received", "*.snap.db"} {
			if left, _ := filepath.Glob(filepath.Join(m.Dir, "member", "snap", pattern)); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		}
	}
	load.Check(t)
}
