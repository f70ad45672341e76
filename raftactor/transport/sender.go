package transport

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/raftactor/transport/internal/codec"
)

// outgoing is a message in a peer's mailbox. The zero value asks for link heartbeats.
type outgoing struct{ message *raftpb.Message }

// Size estimates the encoded size.
func (o outgoing) Size() int {
	const messageOverhead, entryOverhead = 64, 24
	size := messageOverhead + len(o.message.GetContext())
	for _, entry := range o.message.GetEntries() {
		size += entryOverhead + len(entry.GetData())
	}
	return size
}

// sender is the behavior of a peer's actor.
type sender struct {
	*peer
	stopTicks func()
	// pending holds the streams that have unwritten frames from this turn.
	pending [codec.Kinds]*streamWriter
	// lost counts the messages of this turn that may not have arrived.
	lost int
}

// Start implements actors.Behavior.
func (s *sender) Start(self actors.Self[outgoing]) error {
	s.stopTicks = s.t.system.Every(min(s.t.cfg.ReadTimeout, ioTimeoutDefault)/3, self.Ref().Tick)
	return nil
}

// Stop implements actors.Behavior.
func (s *sender) Stop() {
	s.stopTicks()
	s.cancel()
}

// Handle sends a batch with one write per stream.
func (s *sender) Handle(_ actors.Self[outgoing], batch []outgoing) {
	for _, o := range batch {
		if o.message != nil {
			s.send(o.message)
			continue
		}
		for kind := range codec.Kinds {
			if w := s.stream(kind); w != nil {
				w.addHeartbeat()
			}
		}
	}
	s.flush()
	if s.lost > 0 {
		s.metrics.sent.failures.Add(float64(s.lost))
		s.t.raft.ReportUnreachable(s.id)
		s.lost = 0
	}
}

func (s *sender) send(m *raftpb.Message) {
	var w *streamWriter
	if m.GetType() == raftpb.MsgApp {
		w = s.stream(codec.Appends)
	}
	if w == nil {
		w = s.stream(codec.Messages)
	}
	if w != nil {
		w.add(m)
	} else if !s.sendByPipeline(m) {
		s.lost++
	}
}

// stream returns the stream of a kind to use for the rest of this turn, or nil if none is open.
func (s *sender) stream(kind codec.Kind) *streamWriter {
	if s.pending[kind] == nil {
		s.pending[kind] = s.writers[kind].Load()
	}
	return s.pending[kind]
}

func (s *sender) flush() {
	for kind, w := range s.pending {
		if w == nil {
			continue
		}
		s.pending[kind] = nil
		frames := len(w.frames)
		written, err := w.flush(s.t.undelivered)
		s.metrics.sent.bytes.Add(float64(written))
		if err != nil {
			s.lost += max(frames, 1)
			s.detach(w, err)
		}
	}
}
