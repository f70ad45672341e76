package transport

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

// readStreams keeps one stream of the given kind from the peer open, and redials it until the peer's context ends.
func (p *peer) readStreams(kind codec.Kind) {
	for running := true; running; running = actors.Pause(p.ctx, redialInterval) == nil {
		over := make(chan struct{})
		next := sync.OnceFunc(func() { close(over) })
		p.t.tasks.Go(func() {
			defer next()
			path := pathStream + kind.String() + "/" + p.t.cfg.Member.String()
			err := p.do(p.ctx, request{via: p.t.streams, method: http.MethodGet, path: path, status: http.StatusOK,
				read: func(body io.Reader) { p.readStream(kind, body, next) }})
			// A peer that does not have this member in its membership yet rejects streams. It still accepts pipeline requests
			// and snapshots, so that error does not make it count as unreachable.
			if err != nil && !errors.Is(err, errUnknownSender) {
				p.status.failed(err)
			}
			p.status.tried.Store(true)
		})
		<-over
	}
}

// readStream receives messages until the stream ends. If the stream delivers nothing for the read timeout, it counts as
// lost, and next is called to open a replacement. The old stream is still read for a while. It may hold forwarded
// proposals, which the transport never sends again, and which TCP delivers once a short partition has ended.
func (p *peer) readStream(kind codec.Kind, body io.Reader, next func()) {
	p.logStreamOpened("stream-reader-type", kind)
	p.status.streamOpened()
	var once sync.Once
	lose := func(err error) { once.Do(func() { p.loseStream(kind, err); next() }) }
	silence := time.AfterFunc(p.t.cfg.ReadTimeout, func() { lose(errSilent) })
	defer silence.Stop()
	watched := &requestBody{body: body, deadline: deadline{timeout: p.t.cfg.ReadTimeout, set: func(at time.Time) error {
		silence.Reset(time.Until(at))
		return nil
	}}}
	lose(p.receiveAll(codec.NewDecoder(watched, kind, uint64(p.id), uint64(p.t.cfg.Member))))
}

var errSilent = fmt.Errorf("the stream is silent: %w", os.ErrDeadlineExceeded)

func (p *peer) loseStream(kind codec.Kind, err error) {
	p.logStreamLost("stream-reader-type", kind, err)
	p.status.streamEnded(err)
	if errors.Is(err, codec.ErrMalformed) {
		p.metrics.received.failures.Inc()
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		p.suspect()
		return
	}
	// A timeout suggests a partition. During a partition, writes succeed until the socket buffer is full, and afterwards
	// TCP is slow to retransmit. etcd does not always redial an inactive stream, so close the stream in the opposite
	// direction too.
	if w := p.writers[kind].Load(); w != nil {
		p.detach(w, err)
	}
	// Cancel a snapshot transfer only if it is stuck too. A transfer that makes progress is not cut off by a partition,
	// and on a slow link it may be what has delayed the stream.
	if t := p.transfer.Load(); t != nil && time.Since(*t.movedAt.Load()) >= p.t.cfg.ReadTimeout/2 {
		t.cancel()
	}
}

func (p *peer) receiveAll(decoder *codec.Decoder) error {
	for {
		m, size, err := decoder.Next()
		if err != nil {
			return err
		}
		p.metrics.received.bytes.Add(float64(size))
		if err := p.t.deliver(p.id, m); err != nil {
			p.metrics.received.failures.Inc()
			p.log.problem("rejected").Stringer("message-type", m.GetType()).Err(err).Msg(logRejectedMessage)
		}
	}
}

// deliver passes a message from a stream or the pipeline to raft, unless it must be rejected.
func (t *Transport) deliver(sender proto.MemberID, m *raftpb.Message) error {
	if err := t.checkAddresses(sender, m); err != nil {
		return err
	}
	if m.GetType() == raftpb.MsgSnap {
		return errMisplacedSnap
	}
	t.raft.Receive(m)
	return nil
}

// checkAddresses returns an error if m is from a removed member or is not addressed to this member. It allows m.From
// to differ from sender, because raft forwards some messages unchanged.
func (t *Transport) checkAddresses(sender proto.MemberID, m *raftpb.Message) error {
	switch {
	case t.isRemoved(sender) || t.isRemoved(proto.MemberID(m.GetFrom())):
		return errRemovedSender
	case proto.MemberID(m.GetTo()) != t.cfg.Member:
		return errRecipient
	}
	return nil
}
