package jsonapi

import (
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/httpserver"
)

// In a burst, a watch has many responses waiting, and a write for each would be most of its cost. So over HTTP/1.1 a
// response that another follows at once goes into a batch, which is written when it is full or the last has come. Each
// response is still a chunk of its own, and none waits for an event that has yet to happen.
//
// A stalled client holds its batch. So a batch is charged, and is begun only while few streams are open.

// sendInOrder sends a response of a stream, after those in the batch. It frees the response.
func (s *stream) sendInOrder(out reply, followed bool) error {
	if s.batch != nil && !out.fits(s.batch.Space()) {
		if err := s.sendBatch(); err != nil {
			out.free()
			return err
		}
	}
	c := s.call
	if s.batch == nil && followed && c.chunks != nil && out.fits(httpserver.BatchTextBytesMax) &&
		c.handler.Admission.FewStreams() {
		s.batch = httpserver.NewBatch()
	}
	if s.batch == nil {
		return s.send(out)
	}
	s.batch.Add(out.text)
	out.free()
	if followed {
		return nil
	}
	return s.sendBatch()
}

// fits reports whether a reply can go into a batch that has so much space.
func (r *reply) fits(space int) bool { return r.encoded == nil && !r.created && len(r.text) <= space }

func (s *stream) sendBatch() error {
	reserver := s.call.handler.Admission.Reserver(s.ctx, admission.Watch)
	out := reply{batch: s.batch, reservation: reserver.Take(httpserver.BatchBytes)}
	s.batch = nil
	return s.send(out)
}
