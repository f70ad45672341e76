//go:build slow

package console

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// linkNamed returns the target of the first link with a text.
func (a httpResult) linkNamed(text string) string {
	a.t.Helper()
	match := regexp.MustCompile(`href="([^"]*)">(?:<bdi>)?` + regexp.QuoteMeta(text) + "<").FindStringSubmatch(a.body)
	if match == nil {
		a.t.Fatalf("no link %q in: %.3000s", text, a.body)
	}
	return html.UnescapeString(match[1])
}

func TestChanges_LeadToDiffsAndSayWhatIsMissing(t *testing.T) {
	t.Parallel()
	server := harness.Start(t, harness.Options{})
	s := store{server.Client(t), t}
	u := startUI(t, "--endpoints="+server.URL)
	const ok = http.StatusOK
	for _, key := range []string{"/a/mail", "/a/secrets/db"} {
		s.put(key, "first-value")
		s.put(key, "second-value")
		s.delete(key)
	}
	list := u.get("changes?prefix=/a/").is(ok, "6 changes to 2 keys", "!-value")
	diffs := u.get(list.linkNamed("mail")).is(ok, "-second-value", "+first-value", "revert /a/mail --to-revision=3")
	u.get(diffs.linkNamed("Versions")).is(ok, "second-value", "<b>v1</b>")
	u.get(u.get("keys?prefix=/a/mail").linkNamed("Look for a deleted key of this name")).is(ok, "second-value")
	secret := u.get(list.linkNamed("secrets/db")).is(ok, "is hidden", "!-value")
	u.get(secret.linkNamed("Show the value")).is(ok, "-second-value")
	u.get("changes?prefix=/a/&since=1h").is(ok, "6 changes", "older changes may be listed")
	u.get("changes?since=soon").is(http.StatusBadRequest, "is not a time")
	u.get("changes?last=-1").is(http.StatusBadRequest)
	u.get("diffs?key=/never&rev=3").is(ok, "did not exist")

	var last int64
	for i := range 101 {
		last = s.put(fmt.Sprintf("/a/many/k%03d", i), "")
	}
	folded := u.get("changes?prefix=/a/").is(ok, "101 keys", "mail", "!k100")
	first := u.get(folded.linkNamed("many/")).is(ok, "k100", "k001", "!k000")
	s.put("/a/many/k000", "later")
	u.get(first.linkNamed("More")).is(ok, "k000", "!k001")

	_, err := s.Compact(harness.Context(t, waitTimeout), last)
	must(t, err)
	rest := u.get("changes?prefix=/a/").is(ok, fmt.Sprint("before revision ", last, " is compacted"), "backup log")
	u.get(rest.linkNamed("many/k000")).is(ok, "+later", "What came before is compacted")
	u.get(list.linkNamed("mail")).is(ok, "is compacted", "backup log", "does not exist")
}

func TestChanges_ListKeysThatChangedBeforeACompaction(t *testing.T) {
	_, s, u := startSingle(t)
	s.put("/a/ancient", "")
	s.put("/a/image", "old")
	s.put("/a/image", "new")
	_, err := s.Compact(harness.Context(t, waitTimeout), s.put("/other", ""))
	must(t, err)
	list := u.get("changes?prefix=/a/&last=3").
		is(http.StatusOK, "at least 1 change to 1 key", ">1+<", "are unknown", "!ancient")
	diffs := u.get(list.linkNamed("image")).is(http.StatusOK, "Revision 4", "What came before is compacted", "!To undo")
	u.get(diffs.linkNamed("Value")).is(http.StatusOK, "<code>new</code>")
}

func TestChanges_MarkKeysWhoseTimeARestartHasLost(t *testing.T) {
	t.Parallel()
	server := harness.Start(t, harness.Options{})
	s := store{server.Client(t), t}
	s.put("/app/k", "")
	_, err := s.Compact(harness.Context(t, waitTimeout), s.put("/other", ""))
	must(t, err)
	server.Kill(t)
	server.Start(t)
	u := startUI(t, "--endpoints="+server.URL)
	u.get("changes?prefix=/app/&last=all").is(http.StatusOK, "to 1 key", "!time unknown")
	for _, since := range []string{"1h", "2020-01-01"} {
		u.get("changes?prefix=/app/&since="+since).is(http.StatusOK, "to 1 key", ">time unknown<")
	}
}

func TestLinks_ShowWhatTheirRowsSayAfterLaterWrites(t *testing.T) {
	_, s, u := startSingle(t)
	const keys, ok = 21, http.StatusOK
	for i := range keys {
		s.put(fmt.Sprint("/a/many/k", i), "")
	}
	folder := u.get(fmt.Sprint("changes?prefix=/a/&last=", keys)).linkNamed("many/")
	past := u.get(fmt.Sprint("changes?prefix=/a/&last=", keys, "&rev=", keys+1)).linkNamed("many/")
	s.put("/key", "needle")
	value := u.get("diffs?key=/key").linkNamed("Value")
	match := u.get("find?q=needle").linkNamed("/key")
	u.get(match).is(ok, ">needle</mark>", "!as of revision")
	for range keys {
		s.put("/key", "later")
	}
	u.get(folder).is(ok, "21 changes to 21 keys")
	u.get(u.get(past).is(ok, "21 changes to 21 keys").linkNamed("Show the latest")).is(ok, "0 changes")
	u.get(value).is(ok, "<code>needle</code>")
	u.get(match).is(ok, ">needle</mark>", "been changed or deleted")

	_, err := s.Compact(harness.Context(t, waitTimeout), s.put("/a/many/k0", ""))
	must(t, err)
	u.get(folder).is(ok, "21 changes to 21 keys", "is compacted")
	u.get(past).is(ok, "what still exists", "at least 21 changes to 21 keys")
	u.get(match).is(ok, "<code>later</code>")
	u.get(value).is(ok, "<code>later</code>")
	u.get("diffs?key=/missing").is(ok, "does not exist")
}

func TestChanges_AUserSeesOnlyItsPrefix(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(1, harness.Troupe), Args: []string{"--bcrypt-cost=4"},
	})
	endpoint := "--endpoints=" + c.Members[0].URL
	for _, line := range []string{
		"put /app/own 1", "put /app0 foreign", "put /foreign 1", "role add app", "user add app:pw",
		"role grant-permission app readwrite /app/ --prefix", "user grant-role app app",
	} {
		args := append(strings.Fields(line), endpoint, "--command-timeout=1m")
		if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
			t.Fatalf("%s: %+v", line, out)
		}
	}
	c.EnableAuth(t)
	u := startUI(t, endpoint, "--user=app:pw")
	list := u.get("changes?prefix=/app/").is(http.StatusOK, "1 change to 1 key", "!foreign", "!app0")
	u.get(list.linkNamed("own")).is(http.StatusOK, "--user=app", "!:pw")
	for _, page := range []string{"changes", "changes?prefix=/app", "changes?from=/app/"} {
		u.get(u.get(page).is(http.StatusOK, "may read here", "!foreign").linkNamed("/app/…")).is(http.StatusOK, "1 change")
	}
	for _, page := range []string{"changes?prefix=/foreig", "diffs?key=/app0"} {
		u.get(page).is(http.StatusForbidden, "no permission", "!foreign")
	}
	harness.Eventually(t, waitTimeout, "a time", func() error {
		return contains(u.get("changes?prefix=/app/").body, "!unknown")
	})
}

func TestChanges_CarryThePeriodToAKey(t *testing.T) {
	_, s, u := startSingle(t)
	const ok, writes = http.StatusOK, 40
	s.put("/a/busy", "good")
	for i := range writes {
		s.put("/a/busy", fmt.Sprint("bad", i))
	}
	list := u.get(fmt.Sprint("changes?prefix=/a/&last=", writes)).is(ok, `name="last" value="40"`)
	diffs := u.get(list.linkNamed("busy")).is(ok, "The whole period", "--to-revision=2")
	u.get(diffs.linkNamed("Value before the period")).is(ok, "<code>good</code>")
	u.get(diffs.linkNamed("a/")).is(ok, "40 changes to 1 key", "!up to revision")
	u.get("jump?typed=/a/b&page=changes&last=7").is(ok, "7 changes to 1 key")

	s.put("/b/again", "first")
	s.put("/b/again", "second")
	s.delete("/b/again")
	s.put("/b/again", "third")
	again := u.get(u.get("changes?prefix=/b/").is(ok, "4 changes").linkNamed("again")).is(ok, "+first", "-second")
	if n := strings.Count(again.body, `class="card change"`); n != 4 {
		t.Errorf("%d of 4 changes are listed", n)
	}

	s.delete("/b/again")
	_, err := s.Compact(harness.Context(t, waitTimeout), s.put("/c", "")-1)
	must(t, err)
	u.get("diffs?key=/b/again&at=47").is(ok, "Revision 46 is compacted", "backup log", "does not exist")
	u.get("deleted?key=/c&rev=2").is(ok, "no earlier version")
	u.get("download?key=/a/busy&rev=2").is(ok, "Revision 2 is compacted", "Versions")
}
