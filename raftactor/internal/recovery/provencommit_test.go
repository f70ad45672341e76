package recovery

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/wal"
)

// entriesOf has an entry for each letter: "c" is a leader's change, "f" a founding or forced one, and "." no change.
func entriesOf(t *testing.T, letters string, term uint64) (entries []*raftpb.Entry) {
	for i, letter := range letters {
		index := uint64(i + 1)
		e := emptyEntry(term, index)
		change := &raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &index}
		if letter == 'c' {
			change.Id = &index
		}
		if letter != '.' {
			e.Type = raftpb.EntryConfChange.Enum()
			e.Data = fixture.Encoded(t, change)
		}
		entries = append(entries, e)
	}
	return entries
}

func TestCommitProven(t *testing.T) {
	state := fixture.LogState
	for _, c := range []struct {
		name, log  string
		hard, want *raftpb.HardState
	}{
		{"one change", "fff.c.", state(5, 2, 3), state(5, 2, 3)},
		{"two changes", "fff.c.c.", state(5, 2, 3), state(5, 2, 5)},
		{"three changes", "fff.ccc", state(5, 2, 3), state(5, 2, 6)},
		{"committed already", "fff.c.c.", state(5, 2, 8), state(5, 2, 8)},
		{"the term was lost too", "fff.cc", state(4, 2, 0), state(5, 0, 5)},
		{"some founding entries", "ff", state(5, 0, 0), state(5, 0, 0)},
		{"a change after the founding entries", "fff.c", state(5, 0, 0), state(5, 0, 3)},
		{"torn forced removals", "fff.ff", state(5, 2, 4), state(5, 2, 4)},
	} {
		t.Run(c.name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			d, dir := disktest.New(1), "/member/wal"
			check(d.MakeDir("/member"))
			log, err := wal.Create(d, dir, wal.LogMeta{Member: 2, Cluster: 9})
			check(err)
			check(errors.Join(log.Append(c.hard, entriesOf(t, c.log, 5)), log.Close()))
			log, given, err := wal.Open(d, dir, wal.Options{})
			check(err)

			check(CommitProven(log, given))

			d.Crash(1)
			log, read, err := wal.Open(d, dir, wal.Options{})
			check(err)
			check(log.Close())
			if !pb.Equal(given.HardState, c.want) || !pb.Equal(read.HardState, c.want) {
				t.Errorf("got %v, and after a power cut %v; want %v", given.HardState, read.HardState, c.want)
			}
		})
	}
}
