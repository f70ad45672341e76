package peerapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"troupe/proto"
	"troupe/raftactor"
)

const (
	testCluster = 0xc1
	testURL     = "http://127.0.0.1:1" // never dialed
)

var (
	testMembers = []proto.Member{{ID: 1 << 63, PeerURLs: []string{testURL}, Name: "a"}}
	testLease   = Lease{Found: true, Remaining: 3, Granted: 9, Keys: [][]byte{[]byte("k")}}
)

// fakeMember has lease 7 and fails every call with err.
type fakeMember struct{ err error }

func (fakeMember) Membership() *proto.Membership {
	return &proto.Membership{Members: testMembers, DowngradeTarget: "3.6.0"}
}
func (fakeMember) Versions() Versions                { return Versions{Server: "3.7.3", Troupe: "1"} }
func (m fakeMember) Linearize(context.Context) error { return m.err }

func (m fakeMember) Promote(context.Context, proto.MemberID) (*proto.Membership, error) {
	return m.Membership(), m.err
}

func (m fakeMember) HashKV(_ context.Context, revision proto.Revision) (Hash, error) {
	return Hash{Sum: 1, Revision: revision, Compacted: -1, Current: 2 * revision}, m.err
}

func (fakeMember) Status() Status { return Status{} }

func (fakeMember) LearnerPolicy() (proto.MemberID, proto.LearnerPolicy) {
	return 0, proto.LearnerPolicy{}
}

func (m fakeMember) DescribeData(_ context.Context, q DataQuestion) (DataResponse, error) {
	return DataResponse{ID: 1, Run: "b", Contradicts: q.Run, Revision: q.Revision}, m.err
}

func (m fakeMember) Renew(ctx context.Context, id proto.LeaseID) (int64, error) {
	lease, err := m.TimeToLive(ctx, id, false)
	return lease.Granted, err
}

func (m fakeMember) TimeToLive(_ context.Context, id proto.LeaseID, keys bool) (lease Lease, err error) {
	if id == 7 {
		lease = testLease
	}
	if !keys {
		lease.Keys = nil
	}
	return lease, m.err
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func clientOf(m Member) *Client {
	return NewClient(&http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		NewHandler(testCluster, m).ServeHTTP(w, r)
		return w.Result(), nil
	})})
}

func clientAnswered(status int, body io.Reader) *Client {
	return NewClient(&http.Client{Transport: roundTripper(func(*http.Request) (*http.Response, error) {
		header := http.Header{}
		header.Set(headerClusterID, "c1")
		return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(body)}, nil
	})})
}

func serve(m Member, method, path, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	NewHandler(testCluster, m).ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w
}

func TestHandler_WireFormat(t *testing.T) {
	const members = `[{"id":9223372036854775808,"peerURLs":["http://127.0.0.1:1"],"name":"a"}]` + "\n"
	for _, c := range []struct {
		method, path, body string
		err                error
		status             int
		want               string // not compared if empty
	}{
		{"GET", "/members", "", nil, 200, members},
		{"POST", "/members", "", nil, 405, ""},
		{"GET", "/version", "", nil, 200,
			`{"etcdserver":"3.7.3","etcdcluster":"not_decided","storage":"unknown","troupe":"1"}`},
		{"GET", "/downgrade/enabled", "", nil, 200, "true"},
		{"GET", "/downgrade/enabled", "", raftactor.ErrTimeout, 500, ""},
		{"POST", "/members/promote/5", "", nil, 200, members},
		{"POST", "/members/promote/x", "", nil, 404, ""},
		{"POST", "/members/promote/5", "", raftactor.ErrMemberRemoved, 404, ""},
		{"POST", "/members/promote/5", "", raftactor.ErrMemberNotLearner, 412,
			"membership: can only promote a learner member\n"},
		{"POST", "/members/promote/5", "", raftactor.ErrLearnerNotReady, 412,
			"etcdserver: can only promote a learner member which is in sync with leader\n"},
		{"POST", "/members/promote/5", "", raftactor.ErrNotLeader, 500, ""},
		{"GET", "/members/hashkv", "{}", nil, 200, `{"header":{},"hash":1,"compact_revision":-1}`},
		{"GET", "/members/hashkv", "{", nil, 400, ""},
		{"POST", "/leases", "\x08\x07", nil, 200, "\x10\x07\x18\x09"},
		{"POST", "/leases", "\x08\x08", nil, 404, ""},
		{"POST", "/leases", "\x08\x08", raftactor.ErrNotLeader, 400, ""},
		{"POST", "/leases", "\x08\x08", context.DeadlineExceeded, 408, ""},
		{"POST", "/leases", "\x08", nil, 400, ""},
		{"POST", "/leases", strings.Repeat("\x08", requestBytesMax+2), nil, 413, ""},
		{"GET", "/leases", "", nil, 405, ""},
		{"POST", "/leases/internal", "\x0a\x02\x08\x07", nil, 200, "\x0a\x08\x0a\x00\x10\x07\x18\x03\x20\x09"},
		{"POST", "/leases/internal", "", nil, 404, ""},
		{"POST", "/leases/internal", "", raftactor.ErrNotLeader, 500, ""},
	} {
		w := serve(fakeMember{c.err}, c.method, c.path, c.body)
		if w.Code != c.status || c.want != "" && w.Body.String() != c.want {
			t.Errorf("%s %s (%v): %d %q, want %d %q", c.method, c.path, c.err, w.Code, w.Body, c.status, c.want)
		}
	}
}

// stalledWriter is a caller that does not read until resume is closed.
type stalledWriter struct {
	*httptest.ResponseRecorder
	writing, resume chan struct{}
}

func (w stalledWriter) Write(p []byte) (int, error) {
	w.writing <- struct{}{}
	<-w.resume
	return len(p), nil
}

func TestHandler_BoundsKeyLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHandler(testCluster, fakeMember{})
		writing, resume := make(chan struct{}, 3*keyListsMax), make(chan struct{})
		for range cap(writing) {
			go h.ServeHTTP(stalledWriter{httptest.NewRecorder(), writing, resume},
				httptest.NewRequest(http.MethodPost, pathTimeToLive, strings.NewReader("\x0a\x04\x08\x07\x10\x01")))
		}
		synctest.Wait()
		stalled := len(writing)
		close(resume)
		synctest.Wait()
		if stalled != keyListsMax || len(writing) != cap(writing) {
			t.Errorf("%d responses at a time, %d in all", stalled, len(writing))
		}
	})
}

func TestClient_ReadsTheHandler(t *testing.T) {
	c, ctx := clientOf(fakeMember{}), t.Context()
	if got, cluster, err := c.Members(ctx, testURL); cluster != testCluster || !reflect.DeepEqual(got, testMembers) {
		t.Errorf("Members = %v, %v, %v", got, cluster, err)
	}
	if got, err := c.Promote(ctx, testURL, 1<<63); !reflect.DeepEqual(got, testMembers) {
		t.Errorf("Promote = %v, %v", got, err)
	}
	if got, err := c.Version(ctx, testURL); got.Server != "3.7.3" {
		t.Errorf("Version = %v, %v", got, err)
	}
	if got, err := c.DowngradeEnabled(ctx, testURL); !got {
		t.Errorf("DowngradeEnabled = %v, %v", got, err)
	}
	if got, err := c.HashKV(ctx, testURL, testCluster, 4); got != (Hash{1, 4, -1, 8}) {
		t.Errorf("HashKV = %v, %v", got, err)
	}
	if _, err := c.HashKV(ctx, testURL, testCluster+1, 4); err == nil {
		t.Error("got the hash of another cluster")
	}
	for id, want := range map[proto.LeaseID]Lease{7: testLease, -8: {}, 0: {}} {
		if got, err := c.Renew(ctx, testURL, id); err != nil || got != want.Granted {
			t.Errorf("Renew(%d) = %v, %v", id, got, err)
		}
		if got, err := c.TimeToLive(ctx, testURL, id, true); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("TimeToLive(%d) = %v, %v", id, got, err)
		}
	}
}

func TestRefusal(t *testing.T) {
	cases := map[error]error{raftactor.ErrMemberRemoved: raftactor.ErrMemberNotFound, raftactor.ErrNotLeader: nil}
	for _, refusal := range refusals {
		cases[refusal] = refusal
	}
	for sent, want := range cases {
		if _, err := clientOf(fakeMember{sent}).Promote(t.Context(), testURL, 5); !errors.Is(Refusal(err), want) {
			t.Errorf("%v arrived as %v", sent, Refusal(err))
		}
	}
}

// clientCalls makes each call of a client and returns its error.
func clientCalls(ctx context.Context) []func(*Client) error {
	return []func(*Client) error{
		func(c *Client) error { _, _, err := c.Members(ctx, testURL); return err },
		func(c *Client) error { _, err := c.Version(ctx, testURL); return err },
		func(c *Client) error { _, err := c.DowngradeEnabled(ctx, testURL); return err },
		func(c *Client) error { _, err := c.Promote(ctx, testURL, 1); return err },
		func(c *Client) error { _, err := c.HashKV(ctx, testURL, 1, 1); return err },
		func(c *Client) error { _, err := c.Renew(ctx, testURL, 7); return err },
		func(c *Client) error { _, err := c.TimeToLive(ctx, testURL, 7, false); return err },
	}
}

func TestClient_RejectsBadResponses(t *testing.T) {
	huge := strings.Repeat(" ", membersBytesMax+2)
	for i, call := range clientCalls(t.Context()) {
		for _, body := range []string{"", "[", "[{}]", "\x10\x08\x18\x09", "404 page not found", huge} {
			for _, status := range []int{200, 404} {
				r := strings.NewReader(body)
				if err := call(clientAnswered(status, r)); err == nil || body == huge && r.Len() == 0 {
					t.Errorf("call %d, status %d, body %.20q: error %v with %d bytes unread", i, status, body, err, r.Len())
				}
			}
		}
	}
}

func FuzzHandler(f *testing.F) {
	for _, seed := range []string{"", "\x08\x07", "\x0a\x04\x08\x07\x10\x01", `{"revision":-4}`, "null"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		for path, method := range map[string]string{pathRenew: "POST", pathTimeToLive: "POST", pathHashKV: "GET"} {
			if code := serve(fakeMember{}, method, path, body).Code; code == 403 || code == 410 || code >= 500 {
				t.Errorf("%s: status %d", path, code)
			}
			if code := serve(fakeMember{raftactor.ErrNotLeader}, method, path, body).Code; code == 200 || code == 404 {
				t.Errorf("%s: a follower answered %d", path, code)
			}
		}
	})
}

func FuzzClient(f *testing.F) {
	for _, seed := range []string{`[{"id":1,"peerURLs":["a"]}]`, `{"header":{},"hash":1}`, "true", "null",
		"\x10\x07\x18\x09", "\x0a\x04\x0a\x00\x10\x07"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for i, call := range clientCalls(t.Context()) {
			if err := call(clientAnswered(200, bytes.NewReader(body))); err != nil && !strings.Contains(err.Error(), testURL) {
				t.Errorf("call %d: the error does not name the peer: %v", i, err)
			}
			if call(clientAnswered(500, bytes.NewReader(body))) == nil {
				t.Errorf("call %d accepted status 500", i)
			}
		}
	})
}
