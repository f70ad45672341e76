package peerapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/proto/urltext"
	"troupe/raftactor"
	"troupe/raftactor/transport/internal/hedge"
)

// Client calls the peer API of other members. No method retries after an error, and a call is limited only by its
// context. If the HTTP client comes from transport.NewHTTPClient, a dead connection in the pool delays a call only
// briefly, because a repeatable request whose response is late is also sent on a new connection. A Client is safe for
// concurrent use.
type Client struct{ http *http.Client }

// NewClient returns a Client that sends its requests through c.
func NewClient(c *http.Client) *Client { return &Client{http: c} }

// Members returns a peer's member list and cluster ID.
func (c *Client) Members(ctx context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error) {
	var members []proto.Member
	header, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathMembers, limit: membersBytesMax,
		decode: func(body []byte) error { return decodeMembers(body, &members) }})
	if err != nil {
		return nil, 0, err
	}
	cluster, err := strconv.ParseUint(header.Get(headerClusterID), 16, 64)
	if err != nil {
		return nil, 0, fmt.Errorf("%s%s: invalid %s header: %w", peerURL, pathMembers, headerClusterID, err)
	}
	return members, proto.ClusterID(cluster), nil
}

// Version returns a peer's versions as it reports them.
func (c *Client) Version(ctx context.Context, peerURL string) (Versions, error) {
	var v Versions
	if _, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathVersion,
		decode: func(body []byte) error { return json.Unmarshal(body, &v) }}); err != nil {
		return Versions{}, err
	}
	return v, nil
}

// DowngradeEnabled reports whether the peer's cluster is being downgraded.
func (c *Client) DowngradeEnabled(ctx context.Context, peerURL string) (bool, error) {
	var enabled bool
	_, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathDowngrade,
		decode: func(body []byte) (err error) {
			enabled, err = strconv.ParseBool(string(body))
			return err
		}})
	return enabled, err
}

// refusals are the errors with which the leader rejects a promotion for good, so that a retry is pointless. They are
// recognized by their text in the response.
var refusals = []error{raftactor.ErrLearnerReadOnly, raftactor.ErrMemberNotFound, raftactor.ErrMemberNotLearner,
	raftactor.ErrLearnerNotReady, raftactor.ErrNotEnoughStarted}

// Refusal returns the raftactor error with which the leader refused a promotion, given the error of Promote. It returns
// nil if another attempt may succeed.
func Refusal(err error) error {
	if status, ok := errors.AsType[*statusError](err); ok {
		for _, refusal := range refusals {
			if strings.Contains(status.text, refusal.Error()) {
				return refusal
			}
		}
	}
	return nil
}

// Promote asks the leader to promote a learner and returns the members after the change. See Refusal for its errors.
func (c *Client) Promote(ctx context.Context, peerURL string, id proto.MemberID) ([]proto.Member, error) {
	var members []proto.Member
	if _, err := c.do(ctx, peerURL, call{method: http.MethodPost, path: pathPromote + strconv.FormatUint(uint64(id), 10),
		token: Token(ctx), limit: membersBytesMax, once: true,
		decode: func(body []byte) error { return decodeMembers(body, &members) }}); err != nil {
		return nil, err
	}
	return members, nil
}

// HashKV returns a peer's hash at a revision. It fails if the peer belongs to another cluster.
func (c *Client) HashKV(ctx context.Context, peerURL string, cluster proto.ClusterID, revision proto.Revision) (
	Hash, error) {
	var r pb.HashKVResponse
	if _, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathHashKV, cluster: cluster, once: true,
		contentType: contentJSON, body: fmt.Appendf(nil, `{"revision":%d}`, revision),
		decode: func(body []byte) error { return json.Unmarshal(body, &r) }}); err != nil {
		return Hash{}, err
	}
	if r.Header == nil {
		return Hash{}, fmt.Errorf("%s%s: the response has no header", peerURL, pathHashKV)
	}
	hashed := cmp.Or(r.HashRevision, int64(revision), r.Header.Revision) // etcd 3.5 does not set HashRevision
	return Hash{Sum: r.Hash, Revision: proto.Revision(hashed), Compacted: proto.Revision(r.CompactRevision),
		Current: proto.Revision(r.Header.Revision)}, nil
}

// decodeMembers decodes a JSON list of members. It checks one member at a time, so that a long list of empty objects
// fails before it is allocated.
func decodeMembers(body []byte, members *[]proto.Member) error {
	d := json.NewDecoder(bytes.NewReader(body))
	switch first, err := d.Token(); {
	case err != nil || first == nil: // etcd encodes an empty list as null
		return err
	case first != json.Delim('['):
		return errors.New("not a list of members")
	}
	for d.More() {
		var m proto.Member
		if err := d.Decode(&m); err != nil {
			return err
		}
		if m.ID == 0 {
			return errors.New("a member has no ID")
		}
		m.PeerURLs = urltext.PlainAll(m.PeerURLs)
		*members = append(*members, m)
	}
	_, err := d.Token()
	return err
}

// call is one request and the way to read its response.
type call struct {
	method, path string
	cluster      proto.ClusterID // sent unless 0
	token        string          // sent unless empty
	contentType  string
	body         []byte
	limit        int64 // maximum size of the response body; 0 means responseBytesMax
	decode       func(body []byte) error
	// once marks a request that must not be sent twice, because it makes a proposal or is expensive. Such a request uses
	// a new connection. Any other request is sent again if its response is late on a reused connection.
	once bool
}

// statusError is a response other than 200.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %q", e.code, e.text) }

func noRoute(err error) bool {
	status, ok := errors.AsType[*statusError](err)
	return ok && status.code == http.StatusNotFound
}

func (c *Client) do(ctx context.Context, peerURL string, call call) (http.Header, error) {
	url := urltext.Plain(peerURL) + call.path
	request, err := http.NewRequestWithContext(ctx, call.method, url, bytes.NewReader(call.body))
	if err != nil {
		return nil, err
	}
	request.Close = call.once
	if !call.once {
		hedge.Allow(request)
	}
	if call.contentType != "" {
		request.Header.Set("Content-Type", call.contentType)
	}
	if call.token != "" {
		request.Header.Set(headerToken, call.token)
	}
	if call.cluster != 0 {
		request.Header.Set(headerClusterID, call.cluster.String())
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, errorBytesMax)) // the status is the error to report
		return nil, fmt.Errorf("%s: %w", url, &statusError{response.StatusCode, strings.TrimSpace(string(text))})
	}
	limit := cmp.Or(call.limit, responseBytesMax)
	body, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if int64(len(body)) > limit {
		return nil, fmt.Errorf("%s: the response is larger than %d bytes", url, limit)
	}
	if err := call.decode(body); err != nil {
		return nil, fmt.Errorf("%s: invalid response: %w", url, err)
	}
	return response.Header, nil
}
