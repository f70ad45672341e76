package history

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/proto"
)

// allWatches is the watch ID of a progress notification that is meant for every watch of the stream.
const allWatches = -1

// recordedStream records a stream of Watch, LeaseKeepAlive or Observe. Recorder.mu guards the fields from created on.
type recordedStream struct {
	grpc.ClientStream
	caller
	opened time.Duration

	// created are the watches by their ID, and creating those that await theirs.
	created  map[int64]*watch
	creating []*watch
	// renewals have been sent and not answered, oldest first.
	renewals []*call
	observed *proto.LeaderRequest
}

func (c caller) recordStream(stream grpc.ClientStream, err error) (grpc.ClientStream, error) {
	if err != nil {
		return nil, err
	}
	return &recordedStream{ClientStream: stream, caller: c, opened: c.Elapsed(), created: map[int64]*watch{}}, nil
}

func (s *recordedStream) SendMsg(message any) error {
	switch request := message.(type) {
	case *pb.WatchRequest:
		if create := request.GetCreateRequest(); create != nil {
			s.mu.Lock()
			s.creating = append(s.creating, &watch{client: s.client, member: s.member, request: keep(create), stream: s})
			s.mu.Unlock()
		}
	case *pb.LeaseKeepAliveRequest:
		renewal := s.start("LeaseKeepAlive", keep(request), s.Elapsed())
		s.mu.Lock()
		s.renewals = append(s.renewals, renewal)
		s.mu.Unlock()
	case *proto.LeaderRequest:
		s.observed = keep(request)
	}
	return s.ClientStream.SendMsg(message)
}

func (s *recordedStream) RecvMsg(message any) error {
	if err := s.ClientStream.RecvMsg(message); err != nil {
		for _, renewal := range s.takeRenewals() {
			s.fail(s.Context(), renewal, err)
		}
		return err
	}
	switch response := message.(type) {
	case *pb.WatchResponse:
		s.deliver(keep(response))
	case *pb.LeaseKeepAliveResponse:
		if renewal := s.takeRenewal(response.ID); renewal != nil {
			s.succeed(renewal, keep(response))
		}
	case *proto.LeaderResponse:
		s.succeed(s.start("Observe", s.observed, s.opened), keep(response))
	}
	return nil
}

func (s *recordedStream) takeRenewals() []*call {
	s.mu.Lock()
	defer s.mu.Unlock()
	renewals := s.renewals
	s.renewals = nil
	return renewals
}

// takeRenewal removes the oldest renewal of a lease, and returns it.
func (s *recordedStream) takeRenewal(lease int64) *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.renewals, func(c *call) bool { return c.request.(*pb.LeaseKeepAliveRequest).ID == lease })
	if i < 0 {
		return nil
	}
	renewal := s.renewals[i]
	s.renewals = slices.Delete(s.renewals, i, i+1)
	return renewal
}

func (s *recordedStream) deliver(response *pb.WatchResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	add := func(w *watch) { w.deliveries = append(w.deliveries, &delivery{w, response, s.Elapsed()}) }
	switch {
	case response.Created && len(s.creating) > 0:
		w := s.creating[0]
		s.creating = s.creating[1:]
		s.history.watches = append(s.history.watches, w)
		add(w)
		if !response.Canceled {
			s.created[response.WatchId] = w
		}
	case response.WatchId == allWatches:
		for _, w := range s.created {
			add(w)
		}
	case s.created[response.WatchId] != nil:
		add(s.created[response.WatchId])
		if response.Canceled {
			delete(s.created, response.WatchId)
		}
	}
}
