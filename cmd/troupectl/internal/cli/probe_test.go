package cli

import (
	"net/http"
	"net/http/httptest"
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

func TestProbeRelaysWhyAMemberWaits(t *testing.T) {
	for page, relayed := range map[string]bool{
		"this member has no data yet: m2 is silent": true, "this member waits for m2": true, "no healthy upstream": false,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, page, http.StatusServiceUnavailable)
		}))
		t.Cleanup(server.Close)
		f := withFlags(t, "--dial-timeout=1m").Probe(t.Context(), server.URL)
		if (f.Waiting == page) != relayed || (f.Error() == server.URL+": "+page) != relayed {
			t.Errorf("%q became %q", page, f)
		}
	}
}

func TestAFailedLookupIsNotBlamedOnTheMember(t *testing.T) {
	for _, cause := range []string{
		"dial tcp: lookup m1.test on 127.0.0.1:53: read udp 127.0.0.1:53: read: connection refused",
		"dial tcp: lookup m1.test: no such host",
	} {
		f := &Finding{endpoint: "m1.test:2379"}
		withFlags(t, "").explainConnection(f, cause, false)
		if !strings.Contains(f.Cause(), "does not resolve") {
			t.Errorf("%q became %q", cause, f)
		}
	}
}
