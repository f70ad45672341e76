package peers

import (
	"context"
	"slices"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// Surveyed is the part of peerapi.Client that Surveyor uses. etcd's peer port serves these requests too.
type Surveyed interface {
	Members(ctx context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error)
	Version(ctx context.Context, peerURL string) (peerapi.Versions, error)
	DowngradeEnabled(ctx context.Context, peerURL string) (bool, error)
}

// Question describes one call of Surveyor.Ask: which peer URLs to query, and what to request in addition to each peer's
// cluster ID and member list.
type Question struct {
	URLs    []string
	Timeout time.Duration
	Version bool
	// Quorum, if not nil, selects the peers that are also tested for a quorum, with a linearizable read. For a peer
	// without a quorum, that test takes the whole Timeout.
	Quorum func(Response) bool
	// Decisive, if not nil, is called with the responses so far. Surveyor.Ask ends early when it returns true.
	Decisive func([]Response) bool
}

// Response holds one peer's cluster ID and the member list that the peer has applied, which may lag behind its cluster.
// Members is empty if the peer has responded only to the request for its version.
type Response struct {
	URL     string
	Cluster proto.ClusterID
	Members []proto.Member
	// Version is the peer's etcd version. Quorum is true if the peer has completed a linearizable read. Each is set only
	// if the Question has requested it.
	Version string
	Quorum  bool
}

// Lists reports whether match returns true for any member in the peer's member list.
func (a Response) Lists(match func(proto.Member) bool) bool {
	return slices.ContainsFunc(a.Members, match)
}

// Surveyor asks peers which cluster they belong to.
type Surveyor struct {
	Client Surveyed
	// InTurn makes Ask query the peers one after the other, without goroutines or a timeout. Simulations need that.
	InTurn bool
}

// Ask queries the URLs of q. It returns the responses, and an error message for each URL that has failed. Both are in
// the order of q.URLs.
func (s Surveyor) Ask(ctx context.Context, q Question) (responses []Response, failures []string) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	round := &survey{Question: q, client: s.Client, end: end, responses: make([]*Response, len(q.URLs))}
	errs := make([]error, len(q.URLs))
	if s.InTurn {
		for i := range q.URLs {
			errs[i] = round.ask(ctx, i)
		}
	} else if len(q.URLs) > 0 {
		limited, cancel := context.WithTimeout(ctx, q.Timeout)
		defer cancel()
		var asking sync.WaitGroup
		for i := range q.URLs {
			asking.Go(func() { errs[i] = round.ask(limited, i) })
		}
		asking.Wait()
	}
	for i, err := range errs {
		if err != nil {
			failures = append(failures, q.URLs[i]+": "+err.Error())
		}
	}
	return round.collected(), failures
}

// survey holds the state of one call of Surveyor.Ask.
type survey struct {
	Question
	client Surveyed
	end    func()

	mu sync.Mutex
	// responses has one element for each URL, which is nil until that peer has responded.
	responses []*Response
}

func (s *survey) ask(ctx context.Context, i int) (err error) {
	a := Response{URL: s.URLs[i]}
	if s.Version {
		if versions, err := s.client.Version(ctx, a.URL); err == nil {
			a.Version = versions.Server
			s.record(i, a)
		}
	}
	if a.Members, a.Cluster, err = s.client.Members(ctx, a.URL); err != nil {
		return err
	}
	s.record(i, a)
	if s.Quorum != nil && s.Quorum(a) {
		// This is the only request on the peer port that needs a quorum, so it serves as the test for one.
		_, failure := s.client.DowngradeEnabled(ctx, a.URL)
		a.Quorum = failure == nil
		s.record(i, a)
	}
	return nil
}

func (s *survey) record(i int, a Response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses[i] = &a
	if s.Decisive != nil && s.Decisive(s.collected()) {
		s.end()
	}
}

func (s *survey) collected() (responses []Response) {
	for _, a := range s.responses {
		if a != nil {
			responses = append(responses, *a)
		}
	}
	return responses
}
