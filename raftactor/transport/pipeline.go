package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/transport/internal/codec"
)

// epoch groups the pipeline requests that a sender has begun since the peer last opened its stream. They share ctx,
// so that they can be canceled together once a new stream is open.
type epoch struct {
	ctx    context.Context
	cancel context.CancelFunc
	// over is closed when the peer opens the next stream. The sender then stops waiting for this epoch's requests.
	over chan struct{}
}

// nextEpoch begins an epoch and returns the previous one, or nil.
func (p *peer) nextEpoch(kind codec.Kind) *epoch {
	ctx, cancel := context.WithCancel(p.ctx)
	previous := p.epochs[kind].Swap(&epoch{ctx, cancel, make(chan struct{})})
	if previous != nil {
		close(previous.over)
	}
	return previous
}

// await blocks until event is closed or the epoch is over.
func (e *epoch) await(event <-chan struct{}) {
	select {
	case <-event:
	case <-e.over:
	}
}

// sendByPipeline sends a batch of messages as HTTP POST requests, because no stream to the peer is open.
//   - If the last request succeeded, requests overlap, so that the round-trip time does not limit their rate.
//   - Otherwise they are sent one at a time.
//   - For redialInterval after a failure, messages are dropped without an attempt, which empties the mailbox of a
//     dead peer.
//   - If a stream opens meanwhile, the remaining messages are sent on the stream.
//
// While requests overlap, each append and the end of the batch are followed by a pause that grows with the number of
// running requests. The messages that collect in the mailbox meanwhile form the next batch. If the last request
// succeeded, Condense merges that batch into fewer messages.
func (s *sender) sendByPipeline(messages []*raftpb.Message, callers callerIndex) {
	if s.posted.Load() {
		messages = Condense(messages)
	}
	for len(messages) > 0 {
		m, e := messages[0], s.epochs[s.kind].Load() // load the epoch first, because a stream that opens ends it
		if w := s.writers[s.kind].Load(); w != nil {
			for _, m := range messages {
				s.addWanted(w, callers.proposalOf(m))
			}
			s.sendByStream(w, nil)
			return
		}
		if failed := s.pipelineFailed.Load(); s.ctx.Err() != nil || failed != nil && time.Since(*failed) < redialInterval {
			s.t.undelivered(m)
			s.lost++
			messages = messages[1:]
			continue
		}
		overlap := s.posted.Load()
		select {
		case s.posts <- struct{}{}:
			messages = messages[1:]
		case <-e.over:
			continue
		}
		wanted := s.t.withoutAbandoned(callers.proposalOf(m))
		if wanted.Message == nil {
			<-s.posts
			continue
		}
		written, done := s.startPost(e.ctx, wanted)
		if !overlap {
			e.await(done)
		} else if isAppend := m.GetType() == raftpb.MsgApp; isAppend || len(messages) == 0 {
			if isAppend {
				e.await(written) // an append that overtakes another is rejected, which costs a round trip
			}
			select {
			case <-done:
			case <-time.After(time.Duration(len(s.posts)) * pipelinePause):
			}
		}
	}
}

// startPost posts m in the background, and afterwards frees the slot in s.posts that the caller took. written is
// closed when the request has been written, and done when it has ended. written is closed no later than done.
func (s *sender) startPost(ctx context.Context, m forwarding.Proposal) (written, done chan struct{}) {
	written, done = make(chan struct{}), make(chan struct{})
	wrote := sync.OnceFunc(func() { close(written) })
	go func() {
		defer func() { <-s.posts }()
		defer close(done)
		defer wrote()
		err := s.post(ctx, m, wrote)
		// The loop ends, because each iteration removes at least one entry from m.
		for errors.Is(err, errCallerLeft) {
			if m = s.t.withoutAbandoned(m); m.Message == nil {
				return
			}
			err = s.post(ctx, m, wrote)
		}
		if err != nil {
			s.metrics.sent.failures.Inc()
			s.t.raft.ReportUnreachable(s.id)
		}
	}()
	return written, done
}

// errCallerLeft means that nothing was sent, because the caller of a proposal stopped waiting during the dial.
var errCallerLeft = errors.New("a proposal's caller has left")

// post sends one message in one pipeline request. It returns nil if the peer accepted the message.
func (p *peer) post(ctx context.Context, wanted forwarding.Proposal, wrote func()) error {
	m := wanted.Message
	data, err := pb.Marshal(m)
	actors.Must(err == nil, "encode raft message: %v", err)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A message that is written may still be in the socket's buffer, and take long to cross a slow link.
	waitTimeout := p.t.cfg.ReadTimeout + time.Duration(len(data))*time.Second/slowLinkBytesPerSecond
	timeout := time.AfterFunc(math.MaxInt64, func() { cancel(errNoResponse) })
	defer timeout.Stop()
	var connected, abandoned atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			if wanted.Abandoned() {
				abandoned.Store(true)
				cancel(nil)
				_ = got.Conn.Close() // net/http writes after this call, also if the context has ended
			}
			connected.Store(true)
			timeout.Reset(waitTimeout)
		},
		WroteRequest: func(httptrace.WroteRequestInfo) { wrote() },
	})
	// net/http retries a POST only if it has written none of it, so the message is never sent twice.
	err = p.do(ctx, request{via: p.t.pipeline, method: http.MethodPost, path: pathPipeline,
		contentType: "application/protobuf", body: bytes.NewReader(data), status: http.StatusNoContent})
	if abandoned.Load() {
		return errCallerLeft
	}
	p.posted.Store(err == nil)
	if err != nil {
		p.status.failed(err)
		p.pipelineFailed.Store(new(time.Now()))
		if !connected.Load() {
			p.t.undelivered(m)
		}
		return err
	}
	p.metrics.sent.bytes.Add(float64(len(data)))
	p.status.posted()
	return nil
}

// servePipeline receives one message.
func (t *Transport) servePipeline(w http.ResponseWriter, r *http.Request) *refusal {
	select {
	case t.pipelineSlots <- struct{}{}:
		defer func() { <-t.pipelineSlots }()
	default:
		return &refusal{http.StatusServiceUnavailable, errBusy, logRejectedMessage}
	}
	if r.ContentLength > codec.MessageBytesMax {
		return &refusal{http.StatusRequestEntityTooLarge, &http.MaxBytesError{}, logRejectedMessage}
	}
	data, err := io.ReadAll(newRequestBody(w, http.MaxBytesReader(w, r.Body, codec.MessageBytesMax), t.cfg.ReadTimeout))
	if err != nil {
		return &refusal{http.StatusBadRequest, err, "failed to read Raft message"}
	}
	m, err := codec.Unmarshal(data)
	if err != nil {
		return &refusal{http.StatusBadRequest, err, "failed to unmarshal Raft message"}
	}
	sender := senderOf(r, m)
	t.heardFrom(sender, r.Header)
	t.receivedFrom(sender).bytes.Add(float64(len(data)))
	if err := t.deliver(sender, m); err != nil {
		return t.rejectMessage(sender, err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func senderOf(r *http.Request, m *raftpb.Message) proto.MemberID {
	return cmp.Or(parseID(r.Header.Get(headerFrom)), proto.MemberID(m.GetFrom()))
}
