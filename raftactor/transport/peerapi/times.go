package peerapi

import (
	"context"
	"net/http"
	"net/url"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// timesBytesMax is ten times the size of a day's notes.
const timesBytesMax = 1 << 20

// pathTimes is troupe's own route. It has a Comparer's Run, so that another process at the same URL does not answer.
func pathTimes(run string) string { return "/troupe/times/" + url.PathEscape(run) }

// WithTimes adds the route that Client.Times calls.
func WithTimes(next http.Handler, cluster proto.ClusterID, run string, notes func() []*proto.RevisionNote,
) http.Handler {
	mux := clusterMux{http.NewServeMux(), cluster}
	mux.Handle("/", next)
	mux.handle(http.MethodGet, pathTimes(run), func(w http.ResponseWriter, _ *http.Request) {
		body, err := protobuf.Marshal(&proto.RevisionTimesResponse{Notes: notes()})
		respond(w, contentProtobuf, body, err)
	})
	return mux
}

// Times returns when the given run of a member saw which revision. Any other process has no notes to give.
func (c *Client) Times(ctx context.Context, peerURL, run string) ([]*proto.RevisionNote, error) {
	var r proto.RevisionTimesResponse
	_, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathTimes(run), limit: timesBytesMax,
		decode: func(body []byte) error { return protobuf.Unmarshal(body, &r) }})
	if noRoute(err) {
		return nil, nil
	}
	return r.Notes, err
}
