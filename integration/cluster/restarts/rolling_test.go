//go:build slow

package restarts

import (
	"flag"
	"math/rand/v2"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/clientconfig"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// shortRun is the default number of restarts. It runs beside other tests, so it has timeouts that a busy machine meets.
const shortRun = 3

var (
	restarts = flag.Int("restarts", shortRun, "number of restarts per cluster")
	seed     = flag.Uint64("restarts.seed", 0, "chooses which restarts are of the leader; with 0, every other one")
)

// roll restarts the members in turn under the load of a default and a health-checked client.
func roll(t *testing.T, o clustertest.Options) (loads []*load) {
	start := clustertest.Start
	if *restarts == shortRun {
		t.Parallel()
		start = clustertest.Grow
		o.Args = append(o.Args, "--heartbeat-interval=350", "--election-timeout=5000")
	}
	c := start(t, o)
	if o.CA != nil {
		c.EnableAuth(t)
	}
	for prefix, cfg := range map[string]clientv3.Config{
		"default/": {Endpoints: endpoints(c)},
		"checked/": clientconfig.HealthChecked(endpoints(c)...),
	} {
		if o.CA != nil {
			cfg.TLS, cfg.Username, cfg.Password = c.Members[0].TLS, "root", clustertest.RootPassword
		}
		loads = append(loads, startLoad(t, prefix, cfg))
	}
	last := c.Leader(t)
	random := rand.New(rand.NewPCG(*seed, 0))
	for i := range *restarts {
		for _, l := range loads {
			l.awaitResponses(t, last)
		}
		ofLeader := i%2 == 0
		if *seed != 0 {
			ofLeader = random.IntN(2) == 0
		}
		if leader := c.Leader(t); ofLeader {
			last = leader
		} else {
			last = c.Others(leader, last)[0]
		}
		last.Terminate(t)
		last.Start(t)
	}
	for _, l := range loads {
		l.awaitResponses(t, last)
		l.stop(t)
	}
	return loads
}

func TestRollingRestart_FailsNoRequest(t *testing.T) {
	harness.TroupeOnly(t, "etcd fails requests while it stops")
	t.Parallel()
	for name, o := range map[string]clustertest.Options{
		"plain":        {},
		"TLS and auth": {CA: testpki.NewCA("restarts"), Args: []string{"--bcrypt-cost=4"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, l := range roll(t, o) {
				l.check(t)
			}
		})
	}
}
