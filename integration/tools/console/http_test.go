//go:build slow

package console

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/coder/websocket"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func startSingle(t *testing.T, args ...string) (*clustertest.Member, store, *ui) {
	t.Parallel()
	m := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)}).Members[0]
	return m, store{m.Client(t), t}, startUI(t, append(args, "--endpoints="+m.URL)...)
}

func TestAccess(t *testing.T) {
	harness.TroupeOnly(t, "debug pages")
	m, s, u := startSingle(t, "--write")
	revision := s.put("k", "private")
	token := strings.TrimPrefix(u.link, u.origin)
	relay := regexp.MustCompile(`(http://(localhost:\d+)(/\w+/)\w+/)cluster`).FindStringSubmatch(u.get("members").body)
	pages, relayHost, relayToken := relay[1], relay[2], relay[3]
	key := u.link + "key?key=k"
	deletion := fmt.Sprint(u.link, "change?do=delete&key=k&seen=", revision)
	for name, r := range map[string][]string{
		"no token":             {"GET", u.origin + "/key?key=k"},
		"no path":              {"GET", u.origin},
		"part of the token":    {"GET", u.origin + token[:10] + "/key?key=k"},
		"the relay's token":    {"GET", u.origin + relayToken + "key?key=k"},
		"the relay's host":     {"GET", key, "Host: " + relayHost},
		"another host":         {"GET", key, "Host: rebound.example"},
		"another origin":       {"GET", key, "Origin: http://127.0.0.1:1"},
		"embedded elsewhere":   {"GET", key, "Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: script"},
		"a socket":             {"GET", u.link + "live", "Origin: http://" + relayHost},
		"a write, no origin":   {"POST", deletion},
		"a write, null origin": {"POST", deletion, "Origin: null"},
		"a write by a member":  {"POST", deletion, "Origin: http://" + relayHost},
		"pages, other token":   {"GET", strings.Replace(pages, relayToken, token, 1) + "cluster"},
		"pages, other origin":  {"GET", pages + "cluster", "Origin: " + u.origin},
	} {
		t.Run(name, func(t *testing.T) {
			send(t, r[0], r[1], "confirmed=1", r[2:]...).is(http.StatusForbidden, "!private", "!"+token)
		})
	}
	send(t, "GET", deletion+"&confirmed=1", "").is(http.StatusOK, "Nothing is written")
	s.holds("k", "private", 0)

	tunnelled := send(t, "GET", u.link+"members", "", "Host: 127.0.0.1:9").is(http.StatusOK, "http://localhost:9/")
	must(t, contains(fmt.Sprint(tunnelled.header), "no-referrer", "default-src 'none'", "no-store", "!Cookie"))

	send(t, "POST", pages+"cluster", "", "Origin: http://"+relayHost).is(http.StatusMethodNotAllowed)
	for _, page := range []string{"loglevel", "pprof/", "vars", "..%2fmetrics"} {
		send(t, "GET", pages+page, "").is(http.StatusNotFound)
	}
	policy := func(a httpResult) string {
		return regexp.MustCompile(`nonce-\w+`).ReplaceAllString(a.header.Get("Content-Security-Policy"), "")
	}
	relayed := send(t, "GET", pages+"actors", "").is(http.StatusOK, `id="members"`, `!href="/`, "!"+token)
	if own := send(t, "GET", m.URL+"/debug/actors?format=html", ""); policy(own) != policy(relayed) {
		t.Errorf("the member's policy is %s, and the relay's %s", policy(own), policy(relayed))
	}
}

func TestReadOnlyByDefault(t *testing.T) {
	_, s, u := startSingle(t)
	revision := s.put("k", "v")
	u.get("key?key=k").is(http.StatusOK, "!Delete")
	u.post(fmt.Sprint("change?do=delete&key=k&seen=", revision), "confirmed=1").is(http.StatusForbidden, "--write")
	s.holds("k", "v", 0)
	for _, page := range []string{"key", "keys?rev=x", "keys?rev=-1", "keys?prefix=%", "lease?id=z", "jump?typed=%22a"} {
		u.get(page).is(http.StatusBadRequest)
	}
}

func TestPutBack_FollowsRevertsRules(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	putBack := func(key string, revision int64) httpResult {
		seen := s.read(key).GetModRevision()
		return u.post(fmt.Sprintf("change?do=put-back&key=%s&rev=%d&seen=%d", key, revision, seen), "confirmed=1")
	}
	lease := s.grant()
	lock := fmt.Sprintf("/lock/%x", lease)
	held := s.put(lock, "", clientv3.WithLease(lease))
	s.delete(lock)
	putBack(lock, held).is(http.StatusConflict, "key of a lock")

	permanent := s.put("k", "\xffpermanent")
	leased := s.put("k", "first", clientv3.WithLease(lease))
	s.put("k", "second", clientv3.WithLease(lease))
	putBack("k", leased).is(http.StatusConflict, "lease holds this key")
	putBack("k", permanent).is(http.StatusNoContent)
	s.holds("k", "\xffpermanent", 0)
	putBack("k", leased).is(http.StatusNoContent)
	s.holds("k", "first", lease)
	s.revoke(lease)
	putBack("k", leased).is(http.StatusConflict, "has ended")
}

func TestCreate_WarnsOfBlockingALock(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	review := func(key string) httpResult { return u.post("change?do=create", "typed="+key) }
	const released = "/released/53c8a2d5e77c691a"
	u.get("key?key="+released).is(http.StatusOK, "does not exist", "!Create it")
	review(released).is(http.StatusOK, "block the lock")

	lease := s.grant()
	s.put(fmt.Sprintf("/held/%x", lease), "", clientv3.WithLease(lease))
	review("/held/note").is(http.StatusOK, "block the lock")
	for _, key := range []string{"/note", "note", "/other/cafe"} {
		u.get("key?key="+key).is(http.StatusOK, "Create it")
		review(key).is(http.StatusOK, "!block the lock")
	}
}

func TestDecoder(t *testing.T) {
	_, s, u := startSingle(t, "--write", "--decoder=grep -a '^coded' && echo '<clear>'")
	for key, value := range map[string]string{"coded": "coded", "binary": "\x00"} {
		edit := fmt.Sprintf("change?do=edit&key=%s&seen=%d", key, s.put(key, value))
		u.post(edit, "confirmed=1&value=x").is(http.StatusConflict, "cannot be edited")
		s.holds(key, value, 0)
	}
	s.put("plain", "text")
	u.get("key?key=coded").is(http.StatusOK, "&lt;clear&gt;", "!>Edit<")
	u.get("download?key=coded").is(http.StatusOK, "coded", "!clear")
	u.get("key?key=plain").is(http.StatusOK, "the decoder failed", ">Edit<")
}

func TestSecretsStayOutOfPages(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	const key = "/registry/secrets/default/db"
	first := s.put(key, "hunter1")
	s.put(key, "hunter2")
	for _, page := range []string{
		"key?", "download?", "change?do=edit&", "change?do=delete&", fmt.Sprint("change?do=put-back&rev=", first, "&"),
	} {
		must(t, contains(u.get(page+"key="+key).body, "!hunter", "is hidden"))
		u.get(page+"reveal=1&key="+key).is(http.StatusOK, "hunter")
	}
	u.get("keys?prefix=/registry/secrets/default/").is(http.StatusOK, "!hunter", ">db<")
}

func TestLive_ReadsNothingAndEndsWithItsSocket(t *testing.T) {
	m, s, u := startSingle(t)
	ctx := harness.Context(t, waitTimeout)
	socket, _, err := websocket.Dial(ctx, u.link+"live?page=keys&prefix=/&next=2", nil)
	must(t, err)
	defer socket.CloseNow()
	awaitWatches(t, m, 1)
	reads := m.Metric(t, "etcd_mvcc_range_total")
	for _, key := range []string{"/folder/a", "/folder/b", "/last"} {
		s.put(key, "v")
	}
	for message := []byte{}; !strings.Contains(string(message), "key=/last"); {
		_, message, err = socket.Read(ctx)
		must(t, err)
	}
	if now := m.Metric(t, "etcd_mvcc_range_total"); now != reads || reads == 0 {
		t.Errorf("events raised the reads from %v to %v", reads, now)
	}
	socket.CloseNow()
	awaitWatches(t, m, 0)
}

func awaitWatches(t *testing.T, m *clustertest.Member, want float64) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "the number of watches", func() error {
		if got := m.Metric(t, "etcd_debugging_mvcc_watcher_total"); got != want {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// The handshake of a websocket uses SHA-1, for which this setting makes Go panic.
func TestLive_OpensUnderStrictFIPS(t *testing.T) {
	m, _, _ := startSingle(t)
	u := startUIWith(t, []string{"GODEBUG=fips140=only"}, "--endpoints="+m.URL)
	socket, _, err := websocket.Dial(harness.Context(t, waitTimeout), u.link+"live?page=keys&prefix=/&next=2", nil)
	must(t, err)
	defer socket.CloseNow()
	awaitWatches(t, m, 1)
}
