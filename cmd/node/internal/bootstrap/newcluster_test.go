package bootstrap

import (
	"reflect"
	"testing"
	"time"
)

func TestNewCluster_IDs(t *testing.T) {
	run(t, "one member gets etcd's IDs without I/O", func(t *testing.T, c *Config, _ *network) {
		c.Peers, c.Resolver = nil, nil
		c.Cluster = map[string][]string{"c": {"http://localhost:2380"}}
		c.AdvertisePeerURLs = []string{"http://127.0.0.1:2380"}
		plan, err := NewCluster(t.Context(), c)
		if err != nil || plan.Member != 0x8e9e05c52164694d || plan.Cluster != 0xcdf818194e3a8c32 || plan.Joining {
			t.Errorf("got %+v, %v", plan, err)
		}
	})
	run(t, "founders agree without DNS or peers", func(t *testing.T, c *Config, _ *network) {
		c.Resolver = nil
		c.Cluster["b"] = []string{urlB, "http://b2.test:2380"}
		first, err := NewCluster(t.Context(), c)
		wantError(t, err, "")
		c.Name, c.AdvertisePeerURLs = "b", c.Cluster["b"]
		c.Cluster["b"] = []string{"http://b2.test:2380", urlB}
		second, err := NewCluster(t.Context(), c)
		wantError(t, err, "")
		if first.Member == second.Member || first.Cluster != second.Cluster ||
			!reflect.DeepEqual(first.Members, second.Members) {
			t.Errorf("got %+v and %+v", first, second)
		}
	})
}

func TestNewCluster_ComparesAdvertisedURLs(t *testing.T) {
	for advertised, refusal := range map[string]string{
		"http://127.0.0.3:2380": "",
		"http://127.0.0.4:2380": "but missing from --initial-advertise-peer-urls",
		"http://c.test:1":       "but missing from --initial-advertise-peer-urls",
		"http://d.test:2380":    "lookup d.test: no such host",
	} {
		run(t, advertised, func(t *testing.T, c *Config, n *network) {
			c.AdvertisePeerURLs = []string{advertised}
			n.after(10*time.Second, func() { n.hosts["c.test"] = "127.0.0.3" })
			_, err := NewCluster(t.Context(), c)
			wantError(t, err, refusal)
		})
	}
}
