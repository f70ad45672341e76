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

// NewTail returns a Tail of log. confirm must send the raft actor a ConfirmCommit and wait for the result. tell must
// send a message to the wal actor.
func NewTail(log *wal.Log, confirm func(context.Context, proto.Index) error, tell func(Message) error) *Tail {
	return &Tail{reader: wal.NewReader(log), confirm: confirm, tell: tell}
}

// Read returns about 1 MiB of the entries from after+1 up to at most through. The entry at through must have been
// applied. Read does its I/O on the caller's goroutine, and is not safe for concurrent use.
//
// Read returns wal.ErrNotRetained only if the entry after+1 itself is unavailable. If there is a gap further on, the
// entries before the gap are returned first. The continuous backup relies on this. It continues an existing chain of
// backups if it can read one more entry, and would otherwise leave and rejoin that chain for ever.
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
			err = fmt.Errorf("%w: %w", wal.ErrNotRetained, err) // a retry cannot read corrupt entries
		}
		if !errors.Is(err, wal.ErrNotRetained) || through <= after+1 {
			return found.Entries, err
		}
		through = after + (through-after)/2
	}
}

// Retain asks the wal actor to keep the entries after an index, until the next call. The arguments are the fields of
// the message Retain. It never blocks.
func (t *Tail) Retain(after proto.Index, bytes, databaseBytes int64) error {
	return t.tell(Retain{Tail: true, After: after, Bytes: bytes, DatabaseBytes: databaseBytes})
}
