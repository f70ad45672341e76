package transport

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

// sendByPipeline posts one message and reports whether the peer took it. For redialInterval after a failure it drops
// messages without an attempt, which empties the mailbox of a dead peer.
func (p *peer) sendByPipeline(m *raftpb.Message) bool {
	if failed := p.pipelineFailed.Load(); p.ctx.Err() != nil || failed != nil && time.Since(*failed) < redialInterval {
		p.t.undelivered(m)
		return false
	}
	data, err := pb.Marshal(m)
	actors.Must(err == nil, "encode raft message: %v", err)
	var connected atomic.Bool
	ctx, cancel := context.WithCancel(httptrace.WithClientTrace(p.ctx,
		&httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	defer cancel()
	p.cancelPipeline.Store(&cancel)
	defer p.cancelPipeline.Store(nil)
	// net/http repeats a POST only if it wrote none of it.
	err = p.do(ctx, request{via: p.t.pipeline, method: http.MethodPost, path: pathPipeline,
		contentType: "application/protobuf", body: bytes.NewReader(data), status: http.StatusNoContent})
	if err != nil {
		p.status.failed(err)
		p.pipelineFailed.Store(new(time.Now()))
		if !connected.Load() {
			p.t.undelivered(m)
		}
		return false
	}
	p.metrics.sent.bytes.Add(float64(len(data)))
	p.status.posted()
	return true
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
