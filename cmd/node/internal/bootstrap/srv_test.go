package bootstrap

import (
	"net"
	"reflect"
	"testing"
	"time"
)

func TestLookupSRV(t *testing.T) {
	records := []*net.SRV{
		{Target: "b.test.", Port: 2380}, {Target: "c.test.", Port: 2380}, {Target: "a.test.", Port: 2380}, {Target: "."},
	}
	all := map[string][]string{"0": {urlA}, "1": {urlB}, "c": {urlC}}
	for name, x := range map[string]struct {
		service, suffix, member, advertised string
		want                                map[string][]string
		refusal                             string
	}{
		"by text":       {"etcd-server", "", "c", urlC, all, ""},
		"by address":    {"etcd-server", "", "c", "http://127.0.0.3:2380", all, ""},
		"with a suffix": {"etcd-server-blue", "blue", "c", urlC, all, ""},
		"numeric name":  {"etcd-server", "", "0", urlC, map[string][]string{"3": {urlA}, "1": {urlB}, "0": {urlC}}, ""},
		"no records":    {"etcd-server", "blue", "c", urlC, nil, "lookup _etcd-server-blue._tcp.example.test"},
		"not listed":    {"etcd-server", "", "c", "http://c.test:1", nil, `cannot find local etcd member "c" in SRV`},
		"other scheme":  {"etcd-server-ssl", "", "c", urlC, nil, "https://c.test:2380] matches"},
	} {
		run(t, name, func(t *testing.T, c *Config, n *network) {
			c.Name, c.AdvertisePeerURLs, c.Cluster = x.member, []string{x.advertised}, nil
			n.hosts["c.test"] = "127.0.0.3" // the other targets do not resolve
			n.after(10*time.Second, func() { n.services["_"+x.service+"._tcp.example.test"] = records })
			got, err := LookupSRV(t.Context(), c, "example.test", x.suffix)
			wantError(t, err, x.refusal)
			if !reflect.DeepEqual(got, x.want) {
				t.Errorf("got %v, want %v", got, x.want)
			}
			if x.advertised == urlC && n.lookups > 0 {
				t.Errorf("%d needless host lookups", n.lookups)
			}
		})
	}
}
