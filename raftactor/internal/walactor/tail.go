package walactor

import (
	"context"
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
func (t *Tail) Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error) {
	if through > t.durable {
		if err := t.confirm(ctx, through); err != nil {
			return nil, err
		}
		t.durable = through
	}
	found, err := t.reader.Read(after, through, limits.MessageBytesMax)
	if reportDamage(err, t.tell) {
		return nil, fmt.Errorf("%w: %w", wal.ErrNotRetained, err) // no retry would read them
	}
	return found.Entries, err
}

// Retain keeps the entries after an index on the terms of the message Retain, until the next call. It never waits.
func (t *Tail) Retain(after proto.Index, bytes, databaseBytes int64) error {
	return t.tell(Retain{Tail: true, After: after, Bytes: bytes, DatabaseBytes: databaseBytes})
}
