package peerapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"troupe/proto"
	"troupe/proto/loadreport"
)

// pathLoad returns the path of a route that exists only in troupe. The path contains the IDs, so that another member
// at the same URL responds with 404.
func pathLoad(cluster proto.ClusterID, id proto.MemberID) string {
	return "/troupe/load/" + cluster.String() + "/" + id.String()
}

// WithLoad adds the route that Client.Load calls.
func WithLoad(next http.Handler, cluster proto.ClusterID, id proto.MemberID, load func() loadreport.Report,
) http.Handler {
	mux := clusterMux{http.NewServeMux(), cluster}
	mux.Handle("/", next)
	mux.handle(http.MethodGet, pathLoad(cluster, id), serveJSON(load))
	return mux
}

// Load returns the recent load of the member id, by client, connection and key prefix.
func (c *Client) Load(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (
	report loadreport.Report, err error) {
	_, err = c.do(ctx, peerURL, call{method: http.MethodGet, path: pathLoad(cluster, id), limit: metricsBytesMax,
		decode: func(body []byte) error { return json.Unmarshal(body, &report) }})
	if noRoute(err) {
		err = errors.New("it does not report its load; it may be etcd or an older troupe")
	}
	return report, err
}
