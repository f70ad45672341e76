package walmatch

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor"
)

func TestMatch(t *testing.T) {
	entries := []*raftpb.Entry{
		{Index: new(uint64(1)), Term: new(uint64(1)), Type: raftpb.EntryConfChange.Enum()},
		{Index: new(uint64(2)), Term: new(uint64(2))},
		{Index: new(uint64(3)), Term: new(uint64(2))},
	}
	meta, hard := raftactor.LogMeta{Member: 1}, &raftpb.HardState{Term: new(uint64(3)), Commit: new(uint64(2))}
	for name, c := range map[string]struct {
		index   proto.Index
		term    proto.Term
		version string
		matches bool
	}{
		"bootstrapped":              {1, 1, "", true},
		"restored":                  {1, 1, "3.7.0", false},
		"used":                      {2, 2, "3.7.0", true},
		"no term recorded":          {2, 0, "3.7.0", true},
		"another committed entry":   {2, 3, "3.7.0", false},
		"another uncommitted entry": {3, 3, "3.7.0", true},
		"beyond the end of the WAL": {4, 2, "3.7.0", false},
		"beyond the commit index":   {3, 2, "3.7.0", true},
	} {
		db := raftactor.DatabaseState{Index: c.index, Term: c.term,
			Membership: &proto.Membership{Members: []proto.Member{{ID: 1}}, ClusterVersion: c.version}}
		// A large WAL is read without the entries that the database has applied.
		for _, wal := range []*raftactor.Recovered{
			{Meta: meta, HardState: hard, Entries: entries},
			{Meta: meta, HardState: hard, Entries: entries[1:], After: 1, AfterTerm: 1, OmittedChanges: entries[:1]},
		} {
			if err := Match(wal, db); (err == nil) != c.matches {
				t.Errorf("%s, entries after %d: %v", name, wal.After, err)
			}
		}
	}
}
