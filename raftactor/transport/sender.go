package transport

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/transport/internal/codec"
)

// outgoing is a message in a peer's mailbox. The zero value asks for a link heartbeat.
type outgoing forwarding.Proposal

// Size estimates the encoded size.
func (o outgoing) Size() int {
	const messageOverhead, entryOverhead = 64, 24
	size := messageOverhead + len(o.Message.GetContext())
	for _, entry := range o.Message.GetEntries() {
		size += entryOverhead + len(entry.GetData())
	}
	return size
}

// sender is the behavior of a peer's actor. It is the only writer of the peer's stream of its kind.
type sender struct {
	*peer
	kind      codec.Kind
	stopTicks func()
	// posts is the semaphore that limits this sender's concurrent pipeline requests.
	posts chan struct{}
	// lost counts the messages of this turn that may not have arrived.
	lost int
}

// Start implements actors.Behavior.
func (s *sender) Start(self actors.Self[outgoing]) error {
	s.stopTicks = s.t.system.Every(min(s.t.cfg.ReadTimeout, ioTimeoutDefault)/3, self.Ref().Tick)
	return nil
}

// Stop implements actors.Behavior. It waits for the pipeline requests, which end with the peer's context at the latest.
func (s *sender) Stop() {
	s.stopTicks()
	for range cap(s.posts) {
		s.posts <- struct{}{}
	}
	if s.stoppedSenders.Add(1) == int32(codec.Kinds) {
		s.cancel()
	}
}

// Handle sends a batch with one write, or by pipeline if no stream is open.
func (s *sender) Handle(_ actors.Self[outgoing], batch []outgoing) {
	if w := s.writers[s.kind].Load(); w != nil {
		s.sendByStream(w, batch)
	} else {
		var messages []*raftpb.Message
		for _, o := range batch {
			if o.Message != nil {
				messages = append(messages, o.Message)
			}
		}
		s.sendByPipeline(messages, indexCallers(batch))
	}
	if s.lost > 0 {
		s.metrics.sent.failures.Add(float64(s.lost))
		s.t.raft.ReportUnreachable(s.id)
		s.lost = 0
	}
}

func (s *sender) sendByStream(w *streamWriter, batch []outgoing) {
	for _, o := range batch {
		if o.Message != nil {
			s.addWanted(w, forwarding.Proposal(o))
		} else {
			w.addHeartbeat()
		}
	}
	frames := len(w.frames)
	written, err := w.flush(s.t.undelivered)
	s.metrics.sent.bytes.Add(float64(written))
	if err != nil {
		s.lost += max(frames, 1)
		s.detach(w, err)
	}
}
