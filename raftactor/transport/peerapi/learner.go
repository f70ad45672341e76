package peerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"troupe/proto"
)

// pathLearner exists only in troupe. etcd never calls it, and responds to it with 404.
const pathLearner = "/troupe/learner"

type learnerResponse struct {
	ID    proto.MemberID    `json:"id"`
	Role  proto.LearnerRole `json:"role"`
	Delay time.Duration     `json:"delayNanoseconds"`
	Quota int64             `json:"quotaBytes,omitempty"`
}

// LearnerPolicy returns the settings by which the learner id asks to be promoted automatically or not, or an error if
// another member responds at that URL. For a peer that lacks the route, such as etcd, it returns the role
// proto.LearnerManual.
func (c *Client) LearnerPolicy(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (
	proto.LearnerPolicy, error) {
	var r learnerResponse
	header, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathLearner,
		decode: func(body []byte) error { return json.Unmarshal(body, &r) }})
	switch {
	case noRoute(err):
		return proto.LearnerPolicy{Role: proto.LearnerManual}, nil
	case err != nil:
		return proto.LearnerPolicy{}, err
	case r.ID != id || header.Get(headerClusterID) != cluster.String():
		return proto.LearnerPolicy{}, fmt.Errorf("%s is not member %v of cluster %v", peerURL, id, cluster)
	}
	return proto.LearnerPolicy{Role: r.Role, Delay: r.Delay, QuotaBytes: r.Quota}, nil
}
