//go:build slow

package console

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// objectWithHost returns a ConfigMap or a Secret as Kubernetes stores it.
func objectWithHost(kind, host string) string {
	pair := func(first, second string) string {
		const firstTag, secondTag = 0x0a, 0x12
		return string(protowire.AppendString(append(protowire.AppendString([]byte{firstTag}, first), secondTag), second))
	}
	return "k8s\x00" + pair(pair("v1", kind), pair(pair("shop", ""), pair("host", host)))
}

func TestFind(t *testing.T) { testFind(t, harness.Troupe) }

func testFind(t *testing.T, kind harness.Kind) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, kind), Args: []string{"--bcrypt-cost=4"}})
	m := c.Members[0]
	s := store{m.Client(t), t}
	past := s.put("/app/a", "port: 1\nhost: <db-1>\x1b\n")
	s.put("/app/db-1", "")
	s.put("/k8s/map", objectWithHost("ConfigMap", "db-1"))
	s.put("/k8s/sealed", "k8s:enc:aescbc:v1:key1:\xff")
	s.put("secrets/login", objectWithHost("Secret", "hunter2@db-1"))
	run := func(line string, code int, texts ...string) {
		t.Helper()
		out := ctl(t, m.URL, strings.Fields(line)...)
		if err := contains(out.Stdout+out.Stderr, texts...); err != nil || out.Code != code {
			t.Errorf("%s: %v: %+v", line, err, out)
		}
	}
	run("find db-1", 0, "/app/a:2:host: <db-1>\\x1b\n/app/db-1\n/k8s/map:", ":  host: db-1\n", "!login", "skipped: 1",
		"encrypted")
	run("find login", 0, "secrets/login\n", "!hunter")
	run("find db-1 --include-secrets", 0, "hunter2")
	run("find DB-1", 0, "0 of 5")
	run("find -ilE DB-[0-9] --in values", 0, "/app/a\n/k8s/map\n")
	run("find db-1 --in names -w json", 0, `"key":"L2FwcC9kYi0x","revision":6,"mod_revision":3,"in_name":true`, "!lines")
	run("find db-1 /k8s/ --consistency s", 0, "/k8s/map", "!/app")
	run("find db-1 --limit 2", 0, "/app/db-1", "!/k8s", "stopped at --limit")
	run(fmt.Sprint("find db-1 --rev ", past), 0, "/app/a", "!/app/db-1")
	run("find db-1 --decoder false", 1, "/app/a", "the decoder failed")
	for _, bad := range []string{"-E (", "x --in keys", "x --limit -1", "x --rev 99"} {
		run("find "+bad, 1)
	}

	u := startUI(t, "--endpoints="+m.URL)
	u.get("find?q=DB-1").is(http.StatusOK, "&lt;<mark>db-1</mark>&gt;", "host: <mark>", "1 secret", "!login", "!>More<")
	u.get("find?q=db-1&reveal=1").is(http.StatusOK, "hunter2")
	u.get("find?q=DB-1&case=on").is(http.StatusOK, "Nothing matches.")
	u.get("find?q=(&regexp=on").is(http.StatusBadRequest, "missing closing", `value="("`)

	for _, line := range []string{
		"role add app", "role grant-permission app read /app/ --prefix", "user add app:word", "user grant-role app app",
	} {
		run(line, 0)
	}
	c.EnableAuth(t)
	run("find db-1 --include-secrets --user app:word", 0, "/app/a:2", "/app/db-1", "may read", "!/k8s", "!login")
	run("find db-1 /k8s/ --user app:word", 1, "permission denied")
	app := startUI(t, "--endpoints="+m.URL, "--user=app:word")
	app.get("find?q=db-1&reveal=1").is(http.StatusOK, "Found 2 among 2 keys", "may read", "!/k8s", "!login")
	app.get("find?q=db-1&within=/k8s/").is(http.StatusForbidden, "!/k8s/map")
	run("role grant-permission app read /k8s/map --user root:"+clustertest.RootPassword, 0)
	run("find db-1 --user app:word", 0, "/app/a:2", "/k8s/map", "!encrypted")
}

// nextPage returns the link of a search's next page, or "" on the last.
func (a httpResult) nextPage() string {
	if match := regexp.MustCompile(`href="([^"]*)">More<`).FindStringSubmatch(a.body); match != nil {
		return html.UnescapeString(match[1])
	}
	return ""
}

func TestFind_StopsAfterASecondAndGoesOnAtTheSameRevision(t *testing.T) {
	_, s, u := startSingle(t, "--decoder=sleep 1; tr x y")
	s.put("first", "x")
	s.put("last\xff", "x")
	next := u.get("find?q=y").is(http.StatusOK, "key=first", "!key=last", "stopped after a second").nextPage()
	changed := s.put("last\xff", "other")
	u.get(next).is(http.StatusOK, "key=last%FF", "!key=first", "!>More<")
	_, err := s.Compact(harness.Context(t, waitTimeout), changed)
	must(t, err)
	u.get(next).is(http.StatusOK, "is compacted", "Nothing else matches")
}
