package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/raftactor/transport/internal/codec"
)

// transfer is the sending of one snapshot.
type transfer struct {
	cancel   context.CancelFunc
	progress func()
	movedAt  atomic.Pointer[time.Time]
}

func (t *transfer) moved() {
	t.movedAt.Store(new(time.Now()))
	t.progress()
}

// startSnapshot starts sending a snapshot, unless the peer is unreachable or another transfer to it is running. If it
// returns true, the outcome will be reported to raft.
func (p *peer) startSnapshot(m *raftpb.Message) bool {
	if _, reached := p.status.reached(); !reached || p.sendingSnapshot.Swap(true) || !p.t.beginTask() {
		return false
	}
	s := &snapshotSender{peer: p, message: m}
	_, err := p.t.system.Spawn(actors.Spec[snapshotSent]{
		Name: "raft/snapshot/" + p.id.String(), Kind: "raft/snapshot", Policy: snapshotMailbox,
		Behavior: func() actors.Behavior[snapshotSent] { return s }, Stopped: s.report,
	})
	if err != nil { // the peer was dropped a moment ago, and its previous transfer is still ending
		p.sendingSnapshot.Store(false)
		p.t.tasks.Done()
	}
	return err == nil
}

// sendSnapshot sends the current database to the peer. It is canceled through the peer's context. The context job is
// used only to report progress.
func (p *peer) sendSnapshot(job context.Context, m *raftpb.Message) error {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	t := &transfer{cancel: cancel, progress: func() { actors.Progress(job) }}
	t.moved()
	p.transfer.Store(t)
	snapshot, database, size, err := p.t.cfg.Snapshots.Open(ctx)
	if err != nil {
		return fmt.Errorf("open snapshot: %w", err)
	}
	body := &snapshotBody{database: database, remaining: size, transfer: t}
	defer func() {
		cancel() // ends a read that is still running
		body.close()
	}()
	encoder := codec.Encoder{Kind: codec.Messages}
	head := encoder.Append(nil, &raftpb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Snapshot: snapshot})
	index, start := snapshot.GetMetadata().GetIndex(), time.Now()
	p.log.change(zerolog.InfoLevel, "snapshot").Uint64("snapshot-index", index).Int64("bytes", size).
		Msg("sending database snapshot")
	err = p.do(ctx, request{via: p.t.snapshots, method: http.MethodPost, path: pathSnapshot, status: http.StatusNoContent,
		contentType: "application/octet-stream", body: io.MultiReader(bytes.NewReader(head), body)})
	if err != nil {
		return err
	}
	p.metrics.sent.bytes.Add(float64(int64(len(head)) + size))
	p.log.Info().Uint64("snapshot-index", index).Int64("bytes", size).Stringer("took", time.Since(start)).
		Msg("sent database snapshot")
	return nil
}

// snapshotBody reads the database for a snapshot request, and returns an error if the database does not have the
// announced length. The protocol has no checksum. The receiver's transport detects an incomplete database only because
// net/http omits the final chunk after such a read error.
type snapshotBody struct {
	mu        sync.Mutex // net/http may still read after an early response
	database  io.ReadCloser
	remaining int64
	transfer  *transfer
}

func (b *snapshotBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.database == nil {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.database.Read(p)
	b.transfer.moved()
	b.remaining -= int64(n)
	if b.remaining < 0 || b.remaining > 0 && errors.Is(err, io.EOF) {
		return 0, errSnapshotLength
	}
	return n, err
}

func (b *snapshotBody) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.database.Close()
	b.database = nil
}

// serveSnapshot receives a MsgSnap and its database.
func (t *Transport) serveSnapshot(w http.ResponseWriter, r *http.Request) *refusal {
	select {
	case t.snapshotSlots <- struct{}{}:
		defer func() { <-t.snapshotSlots }()
	default:
		return &refusal{http.StatusServiceUnavailable, errBusy, "rejected database snapshot"}
	}
	// The transfer may outlast the server's write timeout, so the deadline is renewed at the end. If that fails, writing
	// the response fails too.
	defer func() { _ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTimeout)) }()
	body := newRequestBody(w, r.Body, snapshotTimeoutFactor*t.cfg.ReadTimeout)
	m, database, err := codec.ReadSnapshotHead(body)
	if err != nil {
		t.receivedFrom(senderOf(r, nil)).snapshotFailures.Inc()
		return &refusal{http.StatusBadRequest, err, "failed to decode snapshot message"}
	}
	sender := senderOf(r, m)
	if err := t.checkAddresses(sender, m); err != nil {
		return t.rejectMessage(sender, err)
	}
	t.heardFrom(sender, r.Header)
	metrics, index, start := t.receivedFrom(sender), m.GetSnapshot().GetMetadata().GetIndex(), time.Now()
	describe := func(e *zerolog.Event) *zerolog.Event {
		return t.peer(sender).addName("remote-snapshot-sender-name", e.Stringer("remote-snapshot-sender-id", sender))
	}
	describe(t.log.change(zerolog.InfoLevel, "snapshot")).
		Uint64("incoming-snapshot-index", index).Msg("receiving database snapshot")
	err = metrics.measureSnapshot(func() error { return t.cfg.Snapshots.Receive(r.Context(), m, database) })
	metrics.bytes.Add(float64(body.bytes))
	if err != nil {
		return &refusal{http.StatusInternalServerError, err, "failed to save incoming database snapshot"}
	}
	describe(t.log.Info()).Uint64("incoming-snapshot-index", index).
		Int64("incoming-snapshot-size-bytes", body.bytes).Stringer("download-took", time.Since(start)).
		Msg("received and saved database snapshot")
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (m *trafficMetrics) measureSnapshot(transfer func() error) error {
	m.snapshotsInFlight.Inc()
	defer m.snapshotsInFlight.Dec()
	start := time.Now()
	if err := transfer(); err != nil {
		m.snapshotFailures.Inc()
		return err
	}
	m.snapshots.Inc()
	m.snapshotSeconds.Observe(time.Since(start).Seconds())
	return nil
}
