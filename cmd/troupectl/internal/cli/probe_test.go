package cli

import (
	"strings"
	"testing"
)

func TestTroupeDevIsSuggestedOnlyForTheDefaultEndpoint(t *testing.T) {
	for _, c := range []struct{ flags, endpoint, want string }{
		{"", defaultEndpoint, `check --endpoints, or start a cluster with "troupe dev"`},
		{"", "http://" + defaultEndpoint, "start the member, or check the member's --advertise-client-urls"},
		{"--cacert=ca", defaultEndpoint, "start the member, or check --endpoints"},
		{"--endpoints=https://a.test:1", "https://a.test:1", "start the member, or check --endpoints"},
		{"--endpoints=a.test:1," + defaultEndpoint, defaultEndpoint, "start the member, or check --endpoints"},
	} {
		e, f := withFlags(t, c.flags), &Finding{endpoint: c.endpoint}
		if e.explainConnection(f, "dial tcp: connection refused", e.wantsTLS()); !strings.HasSuffix(f.Error(), c.want) {
			t.Errorf("%+v: %v", c, f)
		}
	}
}
