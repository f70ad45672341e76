package peers

import (
	"context"
	"slices"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// Surveyed is the part of peerapi.Client that a survey uses. etcd's peer port has these routes too.
type Surveyed interface {
	Members(ctx context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error)
	Version(ctx context.Context, peerURL string) (peerapi.Versions, error)
	DowngradeEnabled(ctx context.Context, peerURL string) (bool, error)
}

// Question says whom a survey asks, and what it wants to know beside their clusters and members.
type Question struct {
	URLs    []string
	Timeout time.Duration
	Version bool
	// Quorum, unless nil, selects the peers that must also complete a linearizable read. One without a quorum takes the
	// whole timeout for that.
	Quorum func(Response) bool
	// Decisive, unless nil, ends the survey as soon as it holds for the answers so far.
	Decisive func([]Response) bool
}

// Response is what one peer has applied. It may lag behind its cluster, and has no members if only a version came.
type Response struct {
	URL     string
	Cluster proto.ClusterID
	Members []proto.Member
	// Version is the peer's etcd version, and Quorum says that it has completed a linearizable read. Both are zero unless
	// the question has asked for them.
	Version string
	Quorum  bool
}

// Lists reports whether the peer has a member that matches.
func (a Response) Lists(match func(proto.Member) bool) bool {
	return slices.ContainsFunc(a.Members, match)
}

// Surveyor asks peers which cluster they belong to.
type Surveyor struct {
	Client Surveyed
	// InTurn asks one peer after the other, without goroutines or a timeout, as a simulation must.
	InTurn bool
}

// Ask returns the answers, and why each other URL has given none. Both are in the order of the URLs.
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

// survey is one call of Ask.
type survey struct {
	Question
	client Surveyed
	end    func()

	mu sync.Mutex
	// responses has a place for each URL.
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
		_, failure := s.client.DowngradeEnabled(ctx, a.URL) // the one route of the peer port that needs a quorum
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
