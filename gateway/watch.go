package gateway

import (
	"context"
	"errors"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/proto"
	"troupe/watchactor"
)

// watch drives one watch stream: one goroutine reads requests, this one writes frames. Both sides belong to the stream
// actor behind WatchStream; nothing about watches is decided here.
func (s *Server) watch(stream *stream) error {
	watches, err := s.guard.openWatch(stream.ctx)
	if err != nil {
		return err
	}
	defer watches.Close()
	defer s.debug.watchers.note(stream.ctx, watches)()
	go s.readWatchRequests(stream, watches)
	credit := s.admission.Credit(stream.ctx, admission.Watch)
	defer credit.Release()
	// One answer serves the whole stream: it is encoded when send returns.
	var out answer
	var frame WatchFrame
	for {
		frame, err = nextFrame(stream.ctx, watches, &credit)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return watchEnd(stream.ctx, err)
		}
		out = answer{header: s.header(frame.Revision), frame: &frame, body: proto.Body{Pieces: frame.Events}}
		out.entered = credit.Take(out.len())
		err := stream.send(&out)
		out, frame = answer{}, WatchFrame{} // a stream that rests holds nothing
		if err != nil {
			return watchEnd(stream.ctx, err)
		}
	}
}

// creditedStream is a WatchStream that reserves memory before it builds a frame.
type creditedStream interface {
	NextWith(ctx context.Context, credit watchactor.Credit) (WatchFrame, error)
}

var _ creditedStream = watchStreamRoom{}

// nextFrame waits for a frame and for its memory.
func nextFrame(ctx context.Context, watches WatchStream, credit watchactor.Credit) (WatchFrame, error) {
	if w, ok := watches.(creditedStream); ok {
		return w.NextWith(ctx, credit)
	}
	frame, err := watches.Next(ctx)
	if err != nil {
		return frame, err
	}
	events := proto.Body{Pieces: frame.Events}
	return frame, credit.Reserve(ctx, events.Len())
}

// halfCloser is a WatchStream whose Next returns io.EOF once CloseSend was called and no watch is left.
type halfCloser interface {
	CloseSend(ctx context.Context) error
}

var _ halfCloser = watchStreamRoom{}

// watchEnd is why a stream ended: what ended its context, if that did, else the error.
func watchEnd(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	switch {
	case cause == nil:
		return err
	case errors.Is(cause, context.Canceled):
		return ErrWatchCanceled
	default:
		return cause
	}
}

// readWatchRequests passes the client's requests on until the client has said all or the stream ends. A client that
// closes its side still gets events, until its last watch has ended.
func (s *Server) readWatchRequests(stream *stream, watches WatchStream) {
	defer func() {
		if r := recover(); r != nil {
			stream.end(s.panicked("Watch", r))
		}
	}()
	defer stream.input.leave()
	for {
		in := new(pb.WatchRequest)
		err := stream.receive(in)
		if errors.Is(err, io.EOF) {
			if w, ok := watches.(halfCloser); ok {
				_ = w.CloseSend(stream.ctx) // fails only if the stream has ended, which Next reports
			}
			return
		}
		if err == nil {
			err = watches.Request(stream.ctx, in)
		}
		if err != nil {
			stream.end(err)
			return
		}
	}
}
