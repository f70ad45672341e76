package placement

import (
	"fmt"
	"io"
	"log"
	"math"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// exchange lets two raft nodes elect a leader and send heartbeats that carry a note. It returns all that they say.
func exchange(t *testing.T, note Note) string {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	nodes := make([]*raft.RawNode, 2)
	logs := []*raft.MemoryStorage{raft.NewMemoryStorage(), raft.NewMemoryStorage()}
	for i := range nodes {
		check(logs[i].ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(1)),
			ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}}}}))
		node, err := raft.NewRawNode(&raft.Config{ID: uint64(i + 1), ElectionTick: 10, HeartbeatTick: 1, Storage: logs[i],
			MaxInflightMsgs: 1, MaxSizePerMsg: 1 << 10, CheckQuorum: true,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}})
		check(err)
		nodes[i] = node
	}
	check(nodes[0].Campaign())
	var said strings.Builder
	for turn := range 60 {
		from, to := nodes[turn%2], nodes[1-turn%2]
		from.Tick()
		ready := from.Ready()
		check(logs[turn%2].Append(ready.Entries))
		for _, m := range ready.Messages {
			fmt.Fprintln(&said, m)
			beat := m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgHeartbeatResp
			if beat && m.GetRejectHint()|m.GetVote()|m.GetLogTerm() != 0 {
				t.Errorf("raft sets a field of the note: %v", m)
			}
			if beat && note.Kind != None {
				note.Attach(m)
			}
			check(to.Step(m))
		}
		from.Advance(ready)
	}
	return said.String()
}

func TestNote_UsesFieldsThatRaftNeitherSetsNorReads(t *testing.T) {
	plain := exchange(t, Note{})
	noted := exchange(t, Note{LinkCheck, 255, 65535, true, Links{math.MaxUint32, 1, 2, 4}, Load{true, true, CallsMax}})
	if plain != noted || !strings.Contains(plain, "MsgHeartbeatResp") {
		t.Errorf("without notes:\n%s\nwith notes:\n%s", plain, noted)
	}
}
