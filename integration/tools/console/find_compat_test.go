//go:build compat

package console

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"troupe/integration/harness"
)

func TestFind_Etcd(t *testing.T) { testFind(t, harness.Etcd) }

func TestBrowser_Find(t *testing.T) {
	harness.Slow(t)
	_, s, u := startSingle(t)
	s.put(checkout, checkoutWith(20, 500))
	s.put("/config/routes.yaml", strings.Repeat("- name: route\n  host: DB-1.internal\n", 5))
	s.put("/config/long", strings.Repeat("cache.internal,", 50)+"db-1"+strings.Repeat(",queue.internal", 50))
	s.put("/service/main/members/db-1", "running")
	s.put("/registry/configmaps/default/shop", objectWithHost("ConfigMap", "db-1.internal"))
	s.put("/registry/secrets/default/shop", objectWithHost("Secret", "hunter2@db-1"))
	b := startBrowser(t)
	b.checksLayout = true
	b.open(u.link)
	b.checkLayout("find-field")
	b.press("f")
	b.await("document.activeElement.select() ?? document.activeElement.id", "find") // chromedp also types the shortcut
	b.leave("db-1" + kb.Enter)
	b.shows("main", "Found 5 among 6 keys", "host: db-1.internal", "2 more lines", "!hunter2")
	b.checkLayout("find")
	b.follow("Search their values too")
	b.shows("#matches", "hunter2")
	b.follow(checkout)
	b.shows("#value", `"pool": 20`)
	b.focus("find")
	b.leave("running" + kb.Enter)
	b.shows("main", "among 3 keys", "Nothing matches.")
	b.checkLayout("find-nothing")
}
