package peerapi

import (
	"context"
	"net/http"
	"net/url"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// timesBytesMax bounds the response of Client.Times. It is ten times the size of one day's revision notes.
const timesBytesMax = 1 << 20

// pathTimes returns the path of a route that exists only in troupe. The path contains the member's Comparer.Run, so
// that another process at the same URL responds with 404.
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

// Times returns a member's notes, each of which bounds the age of a revision. run is the random string that identifies
// the member's current process (Comparer.Run). If another process runs at that URL, Times returns no notes and no
// error.
func (c *Client) Times(ctx context.Context, peerURL, run string) ([]*proto.RevisionNote, error) {
	var r proto.RevisionTimesResponse
	_, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathTimes(run), limit: timesBytesMax,
		decode: func(body []byte) error { return protobuf.Unmarshal(body, &r) }})
	if noRoute(err) {
		return nil, nil
	}
	return r.Notes, err
}
