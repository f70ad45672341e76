//go:build slow

package restarts

import (
	"context"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A replacement often has its predecessor's address, so clients dial it while it is still empty.
func TestJoiningMember_HoldsConnections(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd answers no probe before it is ready")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--election-timeout=50000", "--strict-reconfig-check=false"}})
	second := c.Add(t, harness.Troupe)
	m := c.NewMember(t, harness.Troupe)
	c.Announce(t, m, true)
	second.Kill(t) // without a quorum the new member cannot become ready
	m.Launch(t)
	clustertest.Retry(t, "the client port", func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+"/livez", nil)
		must(t, err)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
	r, err := healthpb.NewHealthClient(m.Conn(t)).Check(harness.Context(t, time.Second/2), &healthpb.HealthCheckRequest{})
	if status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("the connection was not held: %v, %v", r, err)
	}
}

// Clients must know a standby before it is promoted, but a watch that reaches it fails for good.
func TestStandby_ServesOnlyOncePromoted(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd has no standby")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m := c.NewMember(t, harness.Troupe)
	c.Announce(t, m, true)
	m.Args = append(m.Args, "--learner-role=standby")
	m.Start(t)
	awaitHealth(t, false, m)
	c.Promote(t, m)
	awaitHealth(t, true, m)
}
