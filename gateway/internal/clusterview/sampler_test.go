package clusterview

import (
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport"
	"troupe/raftactor/transport/peerapi"
)

type leader struct{}

func (leader) Status() peerapi.Status {
	return peerapi.Status{ID: 1, Leads: true, Commit: 9000, Applied: 9000, Links: map[proto.MemberID]bool{2: true}}
}

// source is the leader "a" of cluster c, whose peers have the IDs from 2.
func source(client *http.Client, peers int, urls ...string) Source {
	members := []proto.Member{{ID: 1, Name: "a"}}
	for i := range peers {
		members = append(members, proto.Member{ID: proto.MemberID(2 + i), Name: "b", PeerURLs: urls, ClientURLs: urls})
	}
	return Source{Cluster: 0xc, Peers: peerapi.NewClient(client), Local: leader{},
		Membership: func() *proto.Membership { return &proto.Membership{Members: members} },
		Health:     func() Health { return Health{Quorum: true, Leader: 1} }}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// serving answers the given paths in memory.
func serving(cluster string, pages map[string]string) *http.Client {
	return &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		w.Header().Set("X-Etcd-Cluster-ID", cluster)
		body, found := pages[r.URL.Path]
		if !found {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, body)
		return w.Result(), nil
	})}
}

const fakeURL = "http://127.0.0.1:1" // never dialed

func TestView_UsesOnlyValidResponses(t *testing.T) {
	troupe := func(status string) map[string]string { return map[string]string{"/troupe/status": status} }
	etcd := func(id, applied string) map[string]string {
		return map[string]string{"/members": "[]", "/version": `{"etcdserver":"3.7.0"}`,
			"/metrics": `etcd_server_id{server_id="` + id + "\"} 1\netcd_server_proposals_applied_total " + applied}
	}
	const unreachable, unknown = "Cannot reach b", -1
	padding := strings.Repeat("\n", 3<<20)
	for name, c := range map[string]struct {
		cluster  string
		pages    map[string]string
		lag      int
		problems string
	}{
		"ahead":             {"c", troupe(`{"id":2,"applied":9001}`), 0, ""},
		"behind":            {"c", troupe(`{"id":2,"applied":1000}`), 8000, "b is 8000 entries behind"},
		"one-way link":      {"c", troupe(`{"id":2,"links":{"1":false}}`), unknown, "The link between a and b is down"},
		"other member":      {"c", troupe(`{"id":3,"applied":1}`), unknown, unreachable},
		"other cluster":     {"d", troupe(`{"id":2,"applied":1}`), unknown, unreachable},
		"truncated":         {"c", troupe(`{"id":2,"applied":1`), unknown, unreachable},
		"too large":         {"c", troupe(`{"id":2,"applied":1}` + padding), unknown, unreachable},
		"etcd":              {"c", etcd("2", "8.99e+03"), 10, ""},
		"foreign etcd":      {"d", etcd("2", "1"), unknown, unreachable},
		"foreign metrics":   {"c", etcd("1", "1"), unknown, ""},
		"invalid metrics":   {"c", etcd("2", "NaN"), unknown, ""},
		"too large metrics": {"c", etcd("2", "1"+padding), unknown, ""},
	} {
		v := NewSampler(t.Context(), source(serving(c.cluster, c.pages), 1, fakeURL)).View()
		lag := unknown
		if v.Members[1].Lag != nil {
			lag = int(*v.Members[1].Lag)
		}
		if lag != c.lag || strings.Join(v.Problems, "|") != c.problems {
			t.Errorf("%s: lag %d, problems %q; want %d, %q", name, lag, v.Problems, c.lag, c.problems)
		}
	}
}

func TestView_SaysCatchingUpOnlyIfTheLagShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pages := map[string]string{}
		sampler := NewSampler(t.Context(), source(serving("c", pages), 1, fakeURL))
		for _, c := range []struct {
			after        time.Duration
			status, want string
		}{
			{0, `"applied":1000`, "b is 8000 entries behind"},
			{sampleLifetime, `"applied":1000,"behind":true`, "b is 8000 entries behind, and sends its clients away"},
			{sampleLifetime, `"applied":2000`, "b is 7000 entries behind; it is catching up"},
			{time.Minute, `"applied":3000`, "b is 6000 entries behind"},
			{sampleLifetime, `"applied":8000,"behind":true`, "b sends its clients away; it is catching up"},
			{sampleLifetime, `"applied":8000,"diskFull":true`, "b has a full disk"},
			{sampleLifetime, `"applied":9000`, ""},
		} {
			time.Sleep(c.after)
			pages["/troupe/status"] = `{"id":2,` + c.status + "}"
			if got := strings.Join(sampler.View().Problems, "|"); got != c.want {
				t.Errorf("%s: %q, want %q", c.status, got, c.want)
			}
		}
	})
}

func TestView_ALagCountsOnlyIfItLasts(t *testing.T) {
	for applied, want := range map[string]string{"7000": "b is 2000 entries behind", "8500": ""} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			client := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
				status := `{"id":2,"applied":` + applied + "}"
				if time.Since(began) == 0 {
					status = `{"id":2,"applied":7000}`
				}
				return serving("c", map[string]string{"/troupe/status": status}).Transport.RoundTrip(r)
			})}
			if got := strings.Join(NewSampler(t.Context(), source(client, 1, fakeURL)).View().Problems, "|"); got != want {
				t.Errorf("%q, want %q", got, want)
			}
		})
	}
}

// The read of the member a has failed.
func TestView_SaysNoQuorumOnlyIfThereIsNone(t *testing.T) {
	stalled, confirmed := &peerapi.Status{DiskStalled: true}, &peerapi.Status{Confirmed: true}
	silent := new(peerapi.Status)
	for _, c := range []struct {
		a, b, c *peerapi.Status
		want    string
	}{
		{stalled, confirmed, confirmed, "a has a stalled disk|Quorum confirmed by other members"},
		{stalled, silent, silent, "a has a stalled disk|Quorum unknown here"},
		{silent, confirmed, nil, "Cannot reach c|a gets no answer from the leader|Quorum confirmed by other members"},
		{stalled, stalled, confirmed, "No quorum|a has a stalled disk|b has a stalled disk|No quorum here"},
		{stalled, silent, nil, "No quorum: cut off from c|a has a stalled disk|No quorum here"},
		{silent, silent, silent, "No quorum|No quorum here"},
	} {
		var responses []*response
		for i, status := range []*peerapi.Status{c.a, c.b, c.c} {
			member := proto.Member{ID: proto.MemberID(i + 1), Name: "abc"[i : i+1]}
			responses = append(responses, &response{member: member, status: *cmp.Or(status, silent), reachable: status != nil})
		}
		v := &View{MemberID: proto.MemberID(1).String(), Voters: 3}
		v.combine(responses, Health{}, nil)
		if got := strings.Join(append(v.Problems, v.QuorumLine()), "|"); !strings.HasPrefix(got, c.want) {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestView_FollowsNoRedirect(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("redirected") }))
	defer target.Close()
	peer := httptest.NewServer(http.RedirectHandler(target.URL, http.StatusFound))
	defer peer.Close()
	v := NewSampler(t.Context(), source(transport.NewHTTPClient(transport.DialConfig{}), 1, peer.URL)).View()
	if v.Members[1].Reachable {
		t.Errorf("got %+v", v.Members[1])
	}
}

func TestView_RequestsToSilentPeersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int64
		silent := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			requests.Add(1)
			<-r.Context().Done()
			return nil, r.Context().Err()
		})}
		s := NewSampler(t.Context(), source(silent, 99, slices.Repeat([]string{fakeURL}, 50)...))
		for range 2 {
			v := s.View()
			var viewers sync.WaitGroup
			for range 100 {
				viewers.Go(func() { s.View() })
			}
			viewers.Wait()
			if n := requests.Swap(0); n != (membersMax-1)*urlsMax || v.Omitted != 100-membersMax {
				t.Errorf("%d requests, %d members omitted", n, v.Omitted)
			}
			time.Sleep(sampleLifetime)
		}
	})
}

func TestName_IsPrintableAndShort(t *testing.T) {
	for name, want := range map[string]string{
		"": "ab", "zürich-1": "zürich-1", "a\x1b[2J\n": `"a\x1b[2J\n"`, "a\u202eb": `"a\u202eb"`, "a\xff": `"a\xff"`,
		strings.Repeat("é", 9999): strings.Repeat("é", nameRunesMax) + "…",
	} {
		if got := Name(&proto.Member{ID: 0xab, Name: name}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProblems_DoNotWaitForASilentMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		})}
		s := NewSampler(t.Context(), source(silent, 1, fakeURL))
		for _, c := range []struct {
			want string
			then time.Duration
		}{
			{"Not all members have answered yet", 2 * askTimeout},
			{"Cannot reach b", 2 * problemsAgeMax},
			{"Not all members have answered yet", askTimeout},
		} {
			began := time.Now()
			if got := s.Problems(); !slices.Equal(got, []string{c.want}) || time.Since(began) > problemsWait {
				t.Errorf("%q after %s, want %q", got, time.Since(began), c.want)
			}
			time.Sleep(c.then)
		}
	})
}
