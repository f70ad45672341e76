//go:build slow

package console

import (
	"net/http"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// startWithRoles leaves authentication off.
func startWithRoles(t *testing.T) *harness.Server {
	t.Parallel()
	s := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	for _, line := range []string{
		"put /app/config 1", "put /app/services/checkout 2",
		"user add root:secret", "user add ann:secret", "user add <b>monitoring-agent:secret", "user add outsider:secret",
		"role add low", "role grant-permission low readwrite /app/ /app/m", "user grant-role ann low",
		"role add high", "role grant-permission high read /app/m --from-key", "user grant-role ann high",
		"role grant-permission high write /app/services/ --prefix", "user grant-role <b>monitoring-agent high",
		"role add unused", "role grant-permission unused write /app/config",
	} {
		administer(t, s, line)
	}
	return s
}

func administer(t *testing.T, s *harness.Server, line string) {
	t.Helper()
	if out := ctl(t, s.URL, strings.Fields(line)...); out.Code != 0 {
		t.Fatalf("%s: %+v", line, out)
	}
}

func TestWhoCan(t *testing.T) {
	s := startWithRoles(t)
	const off = "Authentication is off"
	startUI(t, "--endpoints="+s.URL).get("key?key=/app/config&who=1").is(http.StatusOK, off, "would allow", ">ann<")

	administer(t, s, "auth enable")
	root := startUI(t, "--endpoints="+s.URL, "--user=root:secret")
	for _, page := range []string{"keys?prefix=/app/", "key?key=/app/config", "key?key=/app/missing"} {
		root.get(page).is(http.StatusOK, "who=1", "data-live", "!>ann<")
		root.get(page+"&who=1").is(http.StatusOK, ">ann<", "!data-live", "!outsider", "!"+off)
	}
	root.get("keys?prefix=/app/&who=1").
		is(http.StatusOK, "&lt;b&gt;monitoring", ">part<", ">unused<", "prefix /app/services/")
	root.get("key?key=/app/config&who=1").is(http.StatusOK, ">yes<", ">unused<", "!monitoring", "!>part<")
	root.get("keys?who=1").is(http.StatusOK, "all keys</bdi>, by", ">ann<")

	ann := startUI(t, "--endpoints="+s.URL, "--user=ann:secret")
	ann.get("key?key=/app/config&who=1").is(http.StatusOK, "may not see the users and roles", `id="value"`, "!unused")
}
