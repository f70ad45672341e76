package transport

import (
	"context"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
)

// snapshotSent is the result of the job that sends a snapshot. It is the only message of a snapshotSender.
type snapshotSent struct{ err error }

var snapshotMailbox = actors.Reject[snapshotSent](actors.Bound{Messages: 4, Bytes: 4 << 10})

// snapshotSender is the actor for one snapshot transfer. It stops when the transfer ends.
type snapshotSender struct {
	peer    *peer
	message *raftpb.Message
	sent    bool
}

// Start implements actors.Behavior.
func (s *snapshotSender) Start(self actors.Self[snapshotSent]) error {
	p, m := s.peer, s.message
	// The job reports no progress while the receiver checks the database, which may take up to responseTimeout.
	self.Go(actors.Job[snapshotSent]{Name: "send snapshot", StuckAfter: responseTimeout,
		Run: func(ctx context.Context) snapshotSent {
			return snapshotSent{p.metrics.sent.measureSnapshot(func() error { return p.sendSnapshot(ctx, m) })}
		}})
	return nil
}

// Handle implements actors.Behavior.
func (s *snapshotSender) Handle(self actors.Self[snapshotSent], batch []snapshotSent) {
	err := batch[0].err
	s.sent = err == nil
	if err != nil {
		s.peer.metrics.sent.failures.Inc()
		s.peer.log.change(zerolog.WarnLevel, "snapshot failed").Err(err).Msg("failed to send database snapshot")
	}
	self.Retire()
}

// Stop implements actors.Behavior.
func (s *snapshotSender) Stop() {}

// report tells raft the outcome of the transfer. It runs after the actor has stopped, so that the actor's name is
// free for the next transfer.
func (s *snapshotSender) report(error) {
	p := s.peer
	p.sendingSnapshot.Store(false)
	p.t.raft.ReportSnapshot(p.id, s.sent)
	p.t.tasks.Done()
}
