package peerapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"troupe/proto"
)

// pathCompare exists only in troupe. etcd and troupe before 0.12.0 respond to it with 404.
const pathCompare = "/troupe/compare"

// ErrCannotCompare means that the peer's program has no way to compare its data.
var ErrCannotCompare = errors.New("the peer does not compare data")

// Comparer identifies one of the two members in a comparison of their data.
type Comparer struct {
	ID proto.MemberID `json:"id"`
	// Run is a random string that is new at each start of the member. The result of a comparison with one run does not
	// apply to the next run.
	Run string `json:"run"`
	// Contradicts is set to the other member's Run once this member has proved that their data differs.
	Contradicts string `json:"contradicts,omitempty"`
}

// DataQuestion asks a peer to describe its data.
type DataQuestion struct {
	Comparer
	// After is an index that the peer must have applied before it responds.
	After proto.Index `json:"after"`
	// Revision is the current revision of the requesting member. The peer responds with a checksum of its data
	// (DataResponse.Digest or Record) at the lower of this revision and its own. It leaves that checksum out if the lower
	// revision equals Compared.
	Revision proto.Revision `json:"revision"`
	// Compared is a revision at which the two members are already known to agree, or 0.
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

// DataResponse describes a member's data. Revision is 0 if the member cannot read its revision.
type DataResponse struct {
	Comparer
	Applied  proto.Index    `json:"applied"`
	Revision proto.Revision `json:"revision"`
	// AskerStarted reports whether the responder's member list has client URLs for the requesting member, which shows
	// that this member has started before. It is nil if the requesting member is not in the list.
	AskerStarted *bool `json:"askerStarted,omitempty"`
	// Digest is a checksum of the keys at the lower of the two members' revisions. If that revision is compacted, Record
	// is set instead. Record identifies the newest put up to that revision whose key was still unchanged at the revision
	// RecordKept. Digest and Record may both be nil.
	Digest     *uint32          `json:"digest,omitempty"`
	Record     *proto.RecordSum `json:"record,omitempty"`
	RecordKept proto.Revision   `json:"recordKept,omitempty"`
	// Users is nil unless DataQuestion.Users was set. troupe 0.12.0 never sets it.
	Users *UserSpan `json:"users,omitempty"`
}

// Compare asks the member id to describe its data. It fails if another member responds at that URL.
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
