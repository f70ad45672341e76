//go:build compat

package auth

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestMatrix_EveryRPCAndRouteForEveryCaller(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "it is compared with etcd")
	troupe := start(t, "--enable-pprof")
	etcd := prepare(t, harness.Options{Kind: harness.Etcd, Args: []string{"--enable-pprof"}}).enable(t)
	seed(t, troupe)
	seed(t, etcd)
	t.Run("gRPC", func(t *testing.T) {
		for _, c := range rpcCases {
			c.compare(t, "", troupe, etcd)
		}
	})
	t.Run("JSON", func(t *testing.T) {
		for _, c := range rpcCases {
			for _, route := range methods()[c.method].routes {
				c.compare(t, route, troupe, etcd)
			}
		}
		row(readers, "KV/Range", `{"key":'/a/k'}`).compare(t, "/v3beta/kv/range", troupe, etcd)
	})
	t.Run("websocket", func(t *testing.T) { compareWebsockets(t, troupe, etcd) })
	t.Run("pages", func(t *testing.T) { comparePages(t, troupe, etcd) })
}

// compare checks one row against its access level and against etcd. An empty route means gRPC.
func (c rpcCase) compare(t *testing.T, route string, troupe, etcd *fixture) {
	t.Helper()
	name := strings.TrimSpace(c.method + " " + c.request + " " + route)
	got, want := c.run(t, route, troupe), c.run(t, route, etcd)
	if testing.Verbose() {
		t.Logf("%s: %s", name, strings.Join(got, " | "))
	}
	for i, who := range troupe.callers() {
		allowed := level(i) >= c.level
		// Some requests that need no token still reject an invalid one. The comparison with etcd covers those.
		exempt := allowed && who == troupe.invalid
		if !exempt && refusal.MatchString(got[i]) == allowed || strings.HasPrefix(got[i], "Unimplemented") {
			t.Errorf("%s as %s: got %q, want allowed = %t", name, who.name, got[i], allowed)
		}
		// A listed difference excuses only refusals, unless etcd lacks the service.
		if got[i] != want[i] && (c.differs == "" || allowed && c.differs != troupeOnly) {
			t.Errorf("%s as %s:\ntroupe: %s\netcd:   %s", name, who.name, got[i], want[i])
		}
	}
	if c.differs != "" && slices.Equal(got, want) {
		t.Errorf("%s equals etcd's row but is listed as different: %s", name, c.differs)
	}
}

func comparePages(t *testing.T, troupe, etcd *fixture) {
	for path, c := range pageCases {
		for i, who := range troupe.callers() {
			want := http.StatusOK
			if level(i) < min(c.level, anyUser) {
				want = http.StatusUnauthorized
			} else if level(i) < c.level {
				want = http.StatusForbidden
			}
			if got, body := who.get(t, path+c.query); got != want {
				t.Errorf("%s as %s: got %d %.100q, want %d", path, who.name, got, body, want)
			}
			if c.differs != "" && i > 0 {
				continue // one caller proves the difference
			}
			if inEtcd, _ := etcd.callers()[i].get(t, path+c.query); (inEtcd == want) != (c.differs == "") {
				t.Errorf("%s as %s: troupe %d, etcd %d, listed difference %q", path, who.name, want, inEtcd, c.differs)
			}
		}
	}
}

// compareWebsockets opens a watch with each way of sending a token. A browser cannot set the Authorization header.
func compareWebsockets(t *testing.T, troupe, etcd *fixture) {
	for _, header := range []string{"Authorization", "Sec-Websocket-Protocol", "Cookie"} {
		for i, who := range troupe.callers() {
			// etcd ignores a websocket's Authorization header. troupe treats it like the cookie.
			want := etcd.callers()[i].watchOverWebsocket(t, strings.Replace(header, "Authorization", "Cookie", 1))
			if got := who.watchOverWebsocket(t, header); got != want || (got == ok) != (level(i) >= readers) {
				t.Errorf("%s as %s:\ntroupe: %s\netcd:   %s", header, who.name, got, want)
			}
		}
	}
}
