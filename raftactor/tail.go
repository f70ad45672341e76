package raftactor

import (
	"cmp"
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/wal"
	"troupe/raftactor/internal/walactor"
)

// Tail reads committed entries from the WAL of a running member, and keeps them from being purged.
type Tail = walactor.Tail

// ErrNotRetained means that the requested entries were purged from the WAL, or replaced by a leader's snapshot.
var ErrNotRetained = wal.ErrNotRetained

// Tail returns a reader of log, which must be the Log that was passed to Spawn. A member may have at most one Tail.
func (c *Client) Tail(log *Log) *Tail { return walactor.NewTail(log, c.awaitConfirmed, c.wal.Tell) }

func (c *Client) awaitConfirmed(ctx context.Context, index proto.Index) error {
	reply := actors.NewReply[error]()
	c.ConfirmCommit(index, reply.Send)
	refused, err := c.ref.Await(ctx, reply)
	return cmp.Or(err, refused)
}

// RequestIDOf returns the ID of the request in an entry, or 0 if it holds none.
func RequestIDOf(e *raftpb.Entry) proto.RequestID {
	if e.GetType() != raftpb.EntryNormal {
		return 0
	}
	return proto.RequestID(logentry.RequestIDOf(e.GetData()))
}
