package peerapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"troupe/proto"
)

// pathCompare is troupe's own route. etcd and troupe before 0.12.0 answer it with 404.
const pathCompare = "/troupe/compare"

// ErrCannotCompare means that the peer's program has no way to compare its data.
var ErrCannotCompare = errors.New("the peer does not compare data")

// Comparer is who takes part in a comparison.
type Comparer struct {
	ID proto.MemberID `json:"id"`
	// Run is a random text for each start of the member. What was found out about one run says nothing about the next.
	Run string `json:"run"`
	// Contradicts is the run of the other side, once this side has proved that their data differs.
	Contradicts string `json:"contradicts,omitempty"`
}

// DataQuestion asks a peer to describe its data.
type DataQuestion struct {
	Comparer
	// After is an index that the peer applies before it answers.
	After proto.Index `json:"after"`
	// Revision is the asker's. The peer describes the lower of that and its own, unless that is Compared.
	Revision proto.Revision `json:"revision"`
	// Compared is a revision at which both are known to agree, or 0.
	Compared proto.Revision `json:"compared"`
	// Users asks for DataResponse.Users.
	Users bool `json:"users,omitempty"`
}

// UserSpan is the digest of the users, roles and permissions that a member had after each entry from First to Last.
type UserSpan struct {
	Digest uint32      `json:"digest"`
	First  proto.Index `json:"first"`
	Last   proto.Index `json:"last"`
}

// DataResponse describes a member's data. Revision is 0 if the member cannot read that.
type DataResponse struct {
	Comparer
	Applied  proto.Index    `json:"applied"`
	Revision proto.Revision `json:"revision"`
	// AskerStarted says whether the asker has ever told its client URLs. It is nil if the asker is not listed.
	AskerStarted *bool `json:"askerStarted,omitempty"`
	// Digest is that of the described revision. If that is compacted, Record is the newest put up to there that has lasted
	// through RecordKept. Both may be nil.
	Digest     *uint32          `json:"digest,omitempty"`
	Record     *proto.RecordSum `json:"record,omitempty"`
	RecordKept proto.Revision   `json:"recordKept,omitempty"`
	// Users is nil unless they were asked for. troupe 0.12.0 never tells them.
	Users *UserSpan `json:"users,omitempty"`
}

// Compare asks the given member about its data. It fails if another one answers at that URL.
func (c *Client) Compare(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID,
	q DataQuestion) (DataResponse, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return DataResponse{}, err
	}
	var a DataResponse
	_, err = c.do(ctx, peerURL, call{method: http.MethodPost, path: pathCompare, cluster: cluster,
		contentType: contentJSON, body: body, decode: func(body []byte) error { return json.Unmarshal(body, &a) }})
	switch {
	case noRoute(err):
		return DataResponse{}, ErrCannotCompare
	case err != nil:
		return DataResponse{}, err
	case a.ID != id:
		return DataResponse{}, fmt.Errorf("%s is not member %v", peerURL, id)
	}
	return a, nil
}

func (h memberHandler) compare(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(headerClusterID) != h.cluster.String() {
		http.Error(w, "the question is for another cluster", http.StatusPreconditionFailed)
		return
	}
	var q DataQuestion
	if !readRequest(w, r, func(body []byte) error { return json.Unmarshal(body, &q) }) {
		return
	}
	a, err := h.member.DescribeData(r.Context(), q)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	body, err := json.Marshal(a)
	respond(w, contentJSON, body, err)
}
