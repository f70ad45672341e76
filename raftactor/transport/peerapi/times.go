package peerapi

import (
	"context"
	"net/http"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// timesBytesMax is ten times the size of a day's notes.
const timesBytesMax = 1 << 20

// pathTimes is troupe's own route. It has the IDs, so that another member at the same URL does not answer.
func pathTimes(cluster proto.ClusterID, id proto.MemberID) string {
	return "/troupe/times/" + cluster.String() + "/" + id.String()
}

// WithTimes adds the route that Client.Times calls.
func WithTimes(next http.Handler, cluster proto.ClusterID, id proto.MemberID, notes func() []*proto.RevisionNote,
) http.Handler {
	mux := clusterMux{http.NewServeMux(), cluster}
	mux.Handle("/", next)
	mux.handle(http.MethodGet, pathTimes(cluster, id), func(w http.ResponseWriter, _ *http.Request) {
		body, err := protobuf.Marshal(&proto.RevisionTimesResponse{Notes: notes()})
		respond(w, contentProtobuf, body, err)
	})
	return mux
}

// Times returns when the given member saw which revision. etcd, and troupe before 0.12.0, have no notes to give.
func (c *Client) Times(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (
	[]*proto.RevisionNote, error) {
	var r proto.RevisionTimesResponse
	_, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathTimes(cluster, id), limit: timesBytesMax,
		decode: func(body []byte) error { return protobuf.Unmarshal(body, &r) }})
	if noRoute(err) {
		return nil, nil
	}
	return r.Notes, err
}
