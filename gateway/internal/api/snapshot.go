package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/storeactor"
)

const (
	// snapshotPieceBytes is the size of one message of a snapshot: etcd's 32 KiB.
	snapshotPieceBytes = 32 << 10
	// snapshotStallMax is how long a client may take for one message of a snapshot. A snapshot costs disk and one of few
	// places while it is downloaded, so one whose client has gone without a word must end some day.
	snapshotStallMax = 5 * time.Minute
	// snapshotSpaceLook is how often a download looks whether writes need the space of its copy.
	snapshotSpaceLook = time.Second
)

// defragment answers when the database has been replaced by a smaller one. A drain does not wait for that.
func (s *Server) defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	h, err := s.cfg.Guard.Housekeeping(ctx, "Defragment")
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(s.cfg.State.Lifetime, func() { end(rpcerr.ErrDraining) })()
	// Another member may have just acknowledged a compaction. Defragmenting needs no quorum, so this may fail.
	_ = s.catchUpBriefly(ctx)
	if s.cfg.StopServingOnDefragment {
		err = s.defragmentShown(ctx, h)
	} else {
		err = h.Defragment(ctx)
	}
	if err != nil {
		return nil, housekeepingError(ctx, err)
	}
	return &pb.DefragmentResponse{}, nil // without a header, as etcd's
}

// defragmentShown defragments while the health service says NOT_SERVING. A caller that leaves does not end the work, so
// that a goroutine of its own waits for its end, or for the server's. The store bounds how many wait.
func (s *Server) defragmentShown(ctx context.Context, h upstream.Housekeeping) error {
	done := make(chan error, 1)
	s.cfg.State.AddDefragments(1)
	go func() {
		defer s.cfg.State.AddDefragments(-1)
		var err error
		defer func() { done <- err }()
		defer s.cfg.Recorder.Recover("Defragment", &err)
		err = h.Defragment(s.cfg.State.Lifetime)
	}()
	select {
	case err := <-done:
		if err != nil && s.cfg.State.Draining() {
			return rpcerr.ErrDraining
		}
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// hash hashes the whole database, for tests of equal members.
func (s *Server) hash(ctx context.Context, _ *pb.HashRequest) (*pb.HashResponse, error) {
	h, err := s.cfg.Guard.Housekeeping(ctx, "Hash")
	if err != nil {
		return nil, err
	}
	hash, err := h.Hash(ctx)
	if err != nil {
		return nil, housekeepingError(ctx, err)
	}
	return &pb.HashResponse{Header: s.pbHeader(hash.Current), Hash: hash.Hash}, nil
}

// housekeepingError says what went wrong with the database in full: whoever asked is an operator, and the short
// response for a full disk would send him to the quota.
func housekeepingError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, storeactor.ErrDiskFull):
		return status.Error(codes.ResourceExhausted, "etcdserver: "+err.Error())
	}
	return err
}

// snapshot sends a copy of the database: pieces of 32 KiB that count the remaining bytes down, then the SHA-256 of them
// all. The pieces are sent in a goroutine of their own, because sending to a client that does not read waits until the
// call has ended.
func (s *Server) snapshot(stream *stream, _ *pb.SnapshotRequest) error {
	h, permitted, err := s.cfg.Guard.Download(stream.ctx)
	if err != nil {
		return err
	}
	place, err := s.cfg.Admission.Download(stream.ctx, telemetry.RemoteOf(stream.ctx),
		func() { stream.end(errSnapshotYielded) })
	if err != nil {
		return err
	}
	sending := false
	defer func() {
		if !sending {
			place.Close()
		}
	}()
	copied, err := h.Snapshot(stream.ctx)
	if err != nil {
		// The store may refuse a download that has a slot here: a copy whose client has gone stays until that is noticed.
		if errors.Is(err, storeactor.ErrSnapshotsOpen) {
			s.cfg.Admission.Limits.Snapshots.Reject()
		}
		return housekeepingError(stream.ctx, err)
	}
	started := time.Now()
	s.cfg.Log.Info().Int64("total-bytes", copied.Size()).Msg("sending database snapshot to client")
	place.Progress()
	sender := &snapshotSender{stream: stream, from: copied, version: s.cfg.Store.StorageVersion(), moved: place.Progress,
		permitted: permitted}
	done := make(chan error, 1)
	sending = true
	go func() {
		defer place.Close() // after the copy is closed
		var err error
		defer func() { done <- errors.Join(err, copied.Close()) }()
		defer s.cfg.Recorder.Recover("Snapshot", &err)
		err = sender.send()
	}()
	err = sender.watch(done, snapshotStallMax, func() bool {
		return (s.cfg.Raft.Status().LogFull || s.cfg.Store.FileStatus().Full()) && copied.HoldsSpace()
	})
	log := s.cfg.Log.Info()
	message := "successfully sent database snapshot to client"
	if err != nil {
		log = s.cfg.Log.Warn().Err(err)
		message = "a database snapshot was not sent to its end"
	}
	log.Int64("total-bytes", copied.Size()).Int64("sent-bytes", sender.sent.Load()).
		Str("took", time.Since(started).String()).Msg(message)
	return err
}

// snapshotSender sends one snapshot.
type snapshotSender struct {
	stream  *stream
	from    upstream.Snapshot
	version string
	moved   func()       // called for each piece that the client takes
	sent    atomic.Int64 // bytes of the database
	// permitted fails once the caller has lost its access.
	permitted func() error
}

// send sends everything. It ends early when the call has ended.
func (s *snapshotSender) send() error {
	total := s.from.Size()
	sum := sha256.New()
	buffer := make([]byte, snapshotPieceBytes)
	for offset := int64(0); offset < total; {
		piece := buffer[:min(int64(len(buffer)), total-offset)]
		if n, err := s.from.ReadAt(piece, offset); n < len(piece) {
			return fmt.Errorf("read the copy of the database at %d: %w", offset, err)
		}
		sum.Write(piece)
		offset += int64(len(piece))
		if err := s.piece(piece, total-offset); err != nil {
			return err
		}
		s.sent.Store(offset)
		s.moved()
	}
	return s.piece(sum.Sum(nil), 0)
}

// piece sends one message; it is encoded when that returns.
func (s *snapshotSender) piece(blob []byte, remaining int64) error {
	if s.stream.ctx.Err() != nil {
		return context.Cause(s.stream.ctx)
	}
	if err := s.permitted(); err != nil {
		return err
	}
	return s.stream.send(&pb.SnapshotResponse{RemainingBytes: uint64(remaining), Blob: blob, Version: s.version})
}

// watch waits for the end of sending, for that of the call, or for a client that takes nothing any more. A download
// also ends when the log or the database finds the disk full and it holds space: writes come first.
func (s *snapshotSender) watch(done <-chan error, stall time.Duration, full func() bool) error {
	stalled, look := time.Tick(stall), time.Tick(snapshotSpaceLook)
	last := int64(-1)
	for {
		select {
		case err := <-done:
			return err
		case <-s.stream.ctx.Done():
			return context.Cause(s.stream.ctx)
		case <-look:
			if full() {
				return errSnapshotSpace
			}
		case <-stalled:
			sent := s.sent.Load()
			if sent == last {
				return errSnapshotStalled
			}
			last = sent
		}
	}
}

// errSnapshotSpace ends a snapshot whose copy or transaction may take the space that writes need.
var errSnapshotSpace = status.Error(codes.ResourceExhausted,
	"etcdserver: the disk is full and the snapshot that was being downloaded has been given up for writes")

// errSnapshotYielded ends a snapshot whose client reads nothing while another waits for its place.
var errSnapshotYielded = status.Error(codes.Unavailable,
	"etcdserver: the client did not read the snapshot while another client waited to download one")

// errSnapshotStalled ends a snapshot whose client reads nothing.
var errSnapshotStalled = status.Error(codes.Unavailable, "etcdserver: the client has stopped reading the snapshot")
