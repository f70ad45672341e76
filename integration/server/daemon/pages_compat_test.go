//go:build compat

package daemon

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestDaemon_HealthPagesAreEtcds(t *testing.T) {
	t.Parallel()
	troupe := harness.Start(t, harness.Options{Kind: harness.Troupe})
	etcd := harness.Start(t, harness.Options{Kind: harness.Etcd})
	for _, path := range []string{
		"/health", "/health?serializable=true", "/health?exclude=NOSPACE", "/livez", "/readyz", "/livez?verbose",
		"/readyz?verbose", "/readyz/data_corruption", "/readyz/serializable_read", "/readyz/linearizable_read",
		"/readyz/non_learner", "/livez/serializable_read", "/readyz?exclude=data_corruption&verbose", "/readyz/nothing",
		"/no-such-page",
	} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			got, want := fetch(t, troupe, method, path), fetch(t, etcd, method, path)
			got.body, want.body = sortedLines(got.body), sortedLines(want.body) // the checks run in any order
			got.body = oursOnly.Replace(got.body)
			if got != want {
				t.Errorf("%s %s:\ntroupe: %+v\netcd:   %+v", method, path, got, want)
			}
		}
	}
}

// oursOnly takes out the checks that only troupe has.
var oursOnly = strings.NewReplacer("[+]peers ok\n", "", "[+]disk ok\n", "", "[+]space ok\n", "")

func sortedLines(text string) string {
	lines := strings.Split(text, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestDaemon_VersionPageTellsTheCompatibilityVersion(t *testing.T) {
	t.Parallel()
	troupe := harness.Start(t, harness.Options{Kind: harness.Troupe})
	etcd := harness.Start(t, harness.Options{Kind: harness.Etcd})
	var got, want map[string]string
	for s, into := range map[*harness.Server]*map[string]string{troupe: &got, etcd: &want} {
		body := fetch(t, s, http.MethodGet, "/version").body
		if err := json.Unmarshal([]byte(body), into); err != nil {
			t.Fatalf("%s: %v in %q", s.Kind, err, body)
		}
	}
	if len(want) == 0 {
		t.Fatal("etcd's /version is empty")
	}
	for key, value := range want {
		if got[key] != value {
			t.Errorf("/version has %s=%q, etcd %q", key, got[key], value)
		}
	}
}
