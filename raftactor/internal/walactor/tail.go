package walactor

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/wal"
)

// Tail lets one reader outside raft follow the committed entries on disk.
type Tail struct {
	reader  *wal.Reader
	confirm func(context.Context, proto.Index) error
	tell    func(Message) error
	// durable is the highest index that a hard state on disk is known to commit.
	durable proto.Index
}

// NewTail takes a function that waits for raft's ConfirmCommit, and the way to the wal actor.
func NewTail(log *wal.Log, confirm func(context.Context, proto.Index) error, tell func(Message) error) *Tail {
	return &Tail{reader: wal.NewReader(log), confirm: confirm, tell: tell}
}

// Read returns about a mebibyte of the entries after an index, up to through, which must be applied. It reads in the
// caller's goroutine, and is not safe for concurrent use.
//
// wal.ErrNotRetained means that the very next entry is unavailable: those before a gap are returned first. The archive
// joins a chain if it can read one more entry, and would otherwise leave it and join it again for ever.
func (t *Tail) Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error) {
	if through > t.durable {
		if err := t.confirm(ctx, through); err != nil {
			return nil, err
		}
		t.durable = through
	}
	for {
		found, err := t.reader.Read(after, through, limits.MessageBytesMax)
		if reportDamage(err, t.tell) {
			err = fmt.Errorf("%w: %w", wal.ErrNotRetained, err) // no retry would read them
		}
		if !errors.Is(err, wal.ErrNotRetained) || through <= after+1 {
			return found.Entries, err
		}
		through = after + (through-after)/2
	}
}

// Retain keeps the entries after an index on the terms of the message Retain, until the next call. It never waits.
func (t *Tail) Retain(after proto.Index, bytes, databaseBytes int64) error {
	return t.tell(Retain{Tail: true, After: after, Bytes: bytes, DatabaseBytes: databaseBytes})
}
