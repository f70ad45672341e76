// Package clusterview collects the data for the /debug/cluster page. It asks every member for its status, and combines
// the responses. It needs no quorum, and reports a value as unknown if no response contains it.
package clusterview

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/proto/loadreport"
	"troupe/raftactor/transport/peerapi"
)

const (
	// sampleLifetime is the least time between the end of a sample and the start of the next.
	sampleLifetime = time.Second
	// askTimeout limits the wait for a member's status, and separately the wait for its metrics. It must cover three round
	// trips, for a new TLS connection and a request.
	askTimeout = 2500 * time.Millisecond
	// Sampler.Problems waits up to problemsWait for a new sample. It then falls back to the previous sample, if that is at
	// most problemsAgeMax old.
	problemsWait   = 250 * time.Millisecond
	problemsAgeMax = 10 * time.Second
	// catchUpTime is how long a lagging member gets to catch up before it is asked again. In a busy cluster, any member
	// can lag briefly.
	catchUpTime = 500 * time.Millisecond
	// membersMax limits the number of members that are queried and shown. urlsMax limits the number of URLs for each
	// member.
	membersMax = 32
	urlsMax    = 4
)

// Health is the local member's view of the cluster.
type Health struct {
	// Quorum is true if a majority has just confirmed Leader.
	Quorum bool
	Leader proto.MemberID
	// Alarms are the types of alarm that each member has raised.
	Alarms map[proto.MemberID][]string
}

// Source gives a Sampler access to the local member and its peers.
type Source struct {
	Cluster proto.ClusterID
	Peers   *peerapi.Client
	Local   peerapi.Reporter
	// Membership may return nil while the member starts.
	Membership func() *proto.Membership
	// Health returns the local member's view of the cluster. It may block for a limited time.
	Health func() Health
}

// Sampler takes samples of the cluster's state and shares them between callers, so that the load on the peers does not
// grow with the number of callers.
type Sampler struct {
	source   Source
	lifetime context.Context

	mu      sync.Mutex // held while sampling
	expires time.Time
	last    atomic.Pointer[View]
}

// NewSampler returns a Sampler whose requests to peers end with ctx. These requests are independent of the HTTP request
// that triggers a sample, so no part of that request reaches the peers.
func NewSampler(ctx context.Context, source Source) *Sampler {
	return &Sampler{source: source, lifetime: ctx}
}

// View returns a recent sample, which the caller must not change.
func (s *Sampler) View() *View {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !time.Now().Before(s.expires) {
		s.last.Store(s.source.sample(s.lifetime, s.last.Load()))
		s.expires = time.Now().Add(sampleLifetime)
	}
	return s.last.Load()
}

// Problems returns View.Problems from a recent sample. It waits only briefly, and is for pages that must not be delayed
// by an unresponsive member.
func (s *Sampler) Problems() []string {
	sampled := make(chan *View, 1)
	go func() { sampled <- s.View() }()
	select {
	case v := <-sampled:
		return v.Problems
	case <-time.After(problemsWait):
	}
	if v := s.last.Load(); v != nil && time.Since(v.Time) <= problemsAgeMax {
		return v.Problems
	}
	return []string{"Not all members have answered yet"}
}

// response is the result of querying one member. If reachable is true and err is set, the member responded, but its
// status is incomplete.
type response struct {
	member    proto.Member
	status    peerapi.Status
	reachable bool
	err       error
}

func (s *Source) sample(ctx context.Context, earlier *View) *View {
	local := s.Local.Status()
	v := &View{Time: time.Now(), ClusterID: s.Cluster.String(), MemberID: local.ID.String()}
	var responses []*response
	var asking sync.WaitGroup
	if membership := s.Membership(); membership != nil {
		for i, m := range membership.Members {
			if !m.IsLearner {
				v.Voters++
			}
			switch {
			case m.ID == local.ID:
				responses = append(responses, &response{member: m, status: local, reachable: true})
			case i >= membersMax:
				v.Omitted++
			default:
				a := &response{member: m}
				responses = append(responses, a)
				asking.Go(func() { s.ask(ctx, a) })
			}
		}
	}
	health := s.Health()
	asking.Wait()
	s.askLaggardsAgain(ctx, responses, v.leaderCommit(responses, health), local.ID)
	v.combine(responses, health, earlier)
	return v
}

// askLaggardsAgain queries the lagging members a second time, after catchUpTime. It updates only their applied index,
// which is then compared with the leader's earlier commit index. A member that lagged only briefly is therefore not
// reported.
func (s *Source) askLaggardsAgain(ctx context.Context, responses []*response, commit proto.Index, local proto.MemberID,
) {
	var asking sync.WaitGroup
	for _, a := range responses {
		if a.status.Applied == 0 || a.status.Applied+lagMax >= commit {
			continue
		}
		asking.Go(func() {
			if actors.Pause(ctx, catchUpTime) != nil {
				return
			}
			later := response{member: a.member}
			if a.member.ID == local {
				later.status = s.Local.Status()
			} else {
				s.ask(ctx, &later)
			}
			a.status.Applied = max(a.status.Applied, later.status.Applied)
		})
	}
	asking.Wait()
}

func (s *Source) ask(ctx context.Context, a *response) {
	a.status, a.err = tryURLs(ctx, a.member.PeerURLs, func(ctx context.Context, url string) (peerapi.Status, error) {
		return s.Peers.Status(ctx, url, s.Cluster, a.member.ID)
	})
	a.reachable = a.err == nil
	if !a.reachable || a.status.ID != 0 {
		return
	}
	versions := a.status.Versions
	a.status, a.err = tryURLs(ctx, a.member.ClientURLs, func(ctx context.Context, url string) (peerapi.Status, error) {
		return s.Peers.StatusFromMetrics(ctx, url, a.member.ID)
	})
	a.status.Versions = versions
}

// tryURLs calls ask for each URL in turn, and returns the first successful response or the last error. Each URL gets an
// equal share of askTimeout.
func tryURLs[A peerapi.Status | loadreport.Report](ctx context.Context, urls []string,
	ask func(context.Context, string) (A, error)) (status A, err error) {
	urls, err = urls[:min(len(urls), urlsMax)], errors.New("no URL is known")
	for _, url := range urls {
		ctx, cancel := context.WithTimeout(ctx, askTimeout/time.Duration(len(urls)))
		status, err = ask(ctx, url)
		cancel()
		if err == nil {
			return status, nil
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = errors.New(url + " did not answer in time")
		}
	}
	var none A
	return none, err
}
