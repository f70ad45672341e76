//go:build compat

package debugpage

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestClients_CoversTheClusterAndSaysWhoIsLeftOut(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe)})
	startNamed(t, c, "berlin", "lisbon", "oslo")
	conn := succeeds(grpc.NewClient("passthrough:///"+strings.TrimPrefix(c.Members[1].URL, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUserAgent("indexer/2")))(t)
	defer func() { _ = conn.Close() }()
	c.Members[2].Terminate(t)
	for _, format := range []string{"text", "html"} {
		awaitMatch(t, func() string {
			succeeds(pb.NewKVClient(conn).Range(harness.Context(t, limit),
				&pb.RangeRequest{Key: []byte("/far/away/key"), Serializable: true}))(t)
			return fetch(t, c.Members[0].URL+"/debug/clients?format="+format)
		}, `at lisbon.*indexer/2 .*/far/away/`, `oslo is left out: `)
	}
	if own := fetch(t, c.Members[0].URL+"/debug/clients?only=load"); strings.Contains(own, "/far/") {
		t.Errorf("top would count the load twice: %s", own)
	}
}
