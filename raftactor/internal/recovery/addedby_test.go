package recovery

import (
	"testing"

	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/wal"
)

// A joiner that restarts while it replays the log has a database that does not list it yet.
func TestAddedBy_IsFalseUntilTheMembersOwnAddition(t *testing.T) {
	r := &wal.Recovered{Meta: wal.LogMeta{Member: 3},
		Entries: membership.BootstrapEntries(fixture.Membership(1, 2, 3).Members)}
	if r.AddedBy(2) || !r.AddedBy(3) {
		t.Errorf("by entry 2: %t, by entry 3: %t", r.AddedBy(2), r.AddedBy(3))
	}
	r.Entries, r.Start = nil, wal.SnapshotRecord{Index: 5, ConfState: membership.ConfStateOf(fixture.Membership(1, 3))}
	if !r.AddedBy(5) {
		t.Error("the snapshot record was ignored")
	}
}
