//go:build compat

package console

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// tour is a user at a console with --write, beside another client. It is the same on troupe and etcd.
type tour struct {
	*tab
	ui    *ui
	store store
}

const checkout = "/config/checkout"

func checkoutWith(pool, timeout int) string {
	return fmt.Sprintf(`{"database":"db-1.internal","pool":%d,"timeout_ms":%d}`, pool, timeout)
}

func (r tour) all() {
	r.browse()
	r.versions()
	r.write()
	r.backButton()
	r.oddKeys()
	r.largeValue()
	r.leases()
	r.pagesAndCompaction()
}

func (r tour) browse() {
	for _, key := range []string{"flags/dark-mode", "flags/new-search", "regions/eu/primary", "maintenance"} {
		r.store.put("/config/"+key, "off")
	}
	r.store.put("/config/gateway.yaml", "listen: :8443\nupstreams:\n  - checkout\n  - search\n")
	r.store.put("/config/logo.png", "\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\x00\x01\x00")
	r.store.put("/registry/secrets/db", "hunter2")
	past := r.store.put(checkout, checkoutWith(10, 500))
	r.open(r.ui.link)
	r.press("j")
	r.leave(kb.Enter)
	r.shows("body", "live", "flags/", "2 keys", "7 keys", "listen: :8443", "binary")
	r.checkLayout("folder")

	r.store.put("/config/flags/third", "on")
	r.store.put("/config/a/b", "on")
	r.store.put("/config/maintenance", "tonight")
	r.store.delete("/config/regions/eu/primary")
	r.shows("main", "3 keys", "8 keys", "tonight", "!regions/")
	r.shows("#rows tr", "a/", "1 key")

	r.focus("revision")
	r.leave(fmt.Sprint(past, kb.Enter))
	r.shows("main", "as of revision", "!tonight")
	r.follow("regions/", "eu/", "primary")
	r.do(chromedp.Reload())
	r.shows("main", "off", "changed or deleted")
	r.leave("u")
	r.shows("#rows", "primary")

	r.open(r.ui.link)
	r.leave("/registry/secrets/d" + kb.Enter) // chromedp also types the slash that it sends as the shortcut
	r.follow("db")
	r.await("document.body.innerHTML", "is hidden", "!hunter2")
	r.checkLayout("secret")
	r.follow("Show the value")
	r.shows("#value", "hunter2")
}

func (r tour) versions() {
	r.open(r.ui.link + "key?key=" + checkout)
	r.store.put(checkout, checkoutWith(20, 500))
	r.store.put(checkout, checkoutWith(20, 800))
	r.store.put(checkout, checkoutWith(200, 800))
	r.shows(".diff", `-  "pool": 20,`, `+  "pool": 200,`)
	r.shows("dl", "56 B", "version\n4", "lease\nnone")
	r.checkLayout("key")
	r.follow("Text")
	r.shows("#value", checkoutWith(200, 800))
	r.follow("Hex")
	r.shows("#value", "7b 22 64 61")
	r.checkLayout("hex")
	r.follow("JSON", "v3", "compare1")
	r.shows(".diff", `-  "pool": 10,`, `+  "timeout_ms": 800`)
	r.checkLayout("version")
	r.follow("Put this version back")
	r.shows(".diff", `-  "pool": 200,`)
	r.checkLayout("put-back")
	r.follow("Write this change")
	r.store.holds(checkout, checkoutWith(20, 800), 0)
}

func (r tour) write() {
	r.open(r.ui.link + "keys?prefix=/config/")
	r.follow("New key")
	r.press("motd" + kb.Tab + "hi" + kb.Enter + "all")
	r.submit("Review", "+hi\n+all")
	r.checkLayout("create")
	r.await(`document.querySelector('[name=typed]').value = document.querySelector('textarea').value = 'unseen'`)
	r.follow("Write this change")
	r.store.holds("/config/motd", "hi\nall", 0)

	const mixed = "\n\ufeffa\r\n</textarea>&amp;\u00a0\n\tb \rc\r\nlast"
	lease := r.store.grant()
	r.store.put("/config/motd", mixed, clientv3.WithLease(lease))
	r.shows("#value", "last")
	r.follow("Edit")
	r.await("document.activeElement.name", "value")
	r.press(kb.ArrowDown + kb.End + "X")
	r.submit("Review", `aX\r`, "has a lease")
	r.checkLayout("edit")
	r.await("document.querySelector('textarea').focus()")
	r.press("Y" + kb.Backspace)
	r.shows("main", "!Write this change")
	r.submit("Review", `aX\r`)
	r.await("document.forms[0].reset()") // as a restored form, it fires no input event
	r.follow("Write this change")
	r.store.holds("/config/motd", strings.Replace(mixed, "a", "aX", 1), lease)

	r.follow("Delete")
	r.store.put("/config/motd", "rival")
	r.submit("Delete this key", "changed meanwhile")
	r.checkLayout("conflict")
	r.follow("Cancel", "Delete", "Delete this key")
	r.shows("main", "does not exist")
	r.checkLayout("missing")
	r.follow("Look for a deleted version", "Put this version back", "Write this change")
	r.store.holds("/config/motd", "rival", 0)
}

// backButton returns to a reviewed form whose key has changed. The browser may restore the page or load it again, but
// must not put the old text into a form for the new revision.
func (r tour) backButton() {
	r.store.put("/back", "first")
	r.open(r.ui.link + "change?do=edit&key=/back")
	r.await("document.querySelector('textarea').value = 'reviewed'") // typing would make the page ask before leaving
	r.submit("Review", "+reviewed")
	r.follow("Doctor")
	r.store.put("/back", "rival")
	r.await("setTimeout(() => history.back(), 100)")
	if r.await("document.querySelector('textarea').value") == "rival" {
		r.shows("main", "!Write this change")
	} else {
		r.submit("Write this change", "changed meanwhile")
	}
	r.store.holds("/back", "rival", 0)
}

// oddKeys follows the links to keys, of which each has its name as its value and arrives while its folder is open.
func (r tour) oddKeys() {
	const markup = `"><img src=x onerror=alert(1)>`
	r.open(r.ui.link + "keys?prefix=/odd%FF/")
	paths := map[string][]string{
		markup: {markup}, "%2F%zz +&#?": {"%2F%zz +&#?"}, "../..": {"../", ".."}, "a//": {"a/", "/", "the prefix itself"},
		"nul\x00\xff": {`nul\x00\xff`}, "cr\r\nlf": {`cr\r\nlf`},
	}
	for name, path := range paths {
		r.store.put("/odd\xff/"+name, name)
		r.shows("#rows", path[0])
	}
	r.checkLayout("odd")
	escapes := strings.NewReplacer("\x00", `\x00`, "\xff", `\xff`, "\r", `\r`)
	for name, path := range paths {
		r.follow(append(path, "Text")...)
		r.shows("#value", escapes.Replace(name))
		r.await("document.images.length", "0")
		r.follow(`odd\xff/`)
	}
	r.focus("jump")
	r.leave(kb.Enter)
	r.shows("#total", "6 keys")
}

func (r tour) largeValue() {
	value := strings.Repeat("<"+strings.Repeat("x", 126)+"\n", 1<<20/128)
	r.store.put("/large", value)
	r.open(r.ui.link + "key?key=/large")
	r.shows("main", "1.0 MiB", "only the beginning")
	r.follow("Show all")
	if r.shows("#value") != value || r.ui.get("download?key=/large").body != value {
		r.t.Error("the large value is not shown or downloaded as it is")
	}
	r.follow("Edit")
	r.await("document.activeElement.name", "value")
	r.press("y")
	r.submit("Review", "+y<x")
	r.follow("Write this change")
	r.store.holds("/large", "y"+value, 0)
}

func (r tour) leases() {
	one, other := r.store.grant(), r.store.grant()
	waiter, holder := min(one, other), max(one, other) // the queue is not in the order of its keys
	r.store.put(fmt.Sprintf("/locks/report/%x", holder), "worker-1", clientv3.WithLease(holder))
	r.store.put(fmt.Sprintf("/locks/report/%x", waiter), "worker-2", clientv3.WithLease(waiter))
	r.store.put("/services/worker-2", "10.0.0.7", clientv3.WithLease(waiter))
	r.follow("Leases")
	r.shows("main", "/services/worker-2", "of 1h0m0s")
	r.checkLayout("leases")
	r.follow("Holder and queue")
	r.shows("#rows tr", "holder", "worker-1")
	r.shows("#rows tr + tr", "waiting", "worker-2")
	r.checkLayout("lock")
	r.store.revoke(holder)
	r.shows("#rows tr", "holder", "worker-2")
	r.follow(fmt.Sprintf("%x", waiter))
	r.shows("main", "/services/worker-2", "of 1h0m0s")
	r.checkLayout("lease")
	r.store.revoke(waiter)
	r.shows("main", "ended")
}

func (r tour) pagesAndCompaction() {
	var last int64
	for i := range 101 {
		r.store.put(fmt.Sprintf("/many/k%03d", i), "")
		last = r.store.put("/counter", fmt.Sprint(i))
	}
	r.open(r.ui.link + "keys?prefix=/many/")
	r.shows("main", "101 keys", "k099", "!k100")
	r.follow("More")
	r.shows("#rows", "k100", "!k099")

	_, err := r.store.Compact(r.ctx, last-39)
	must(r.t, err)
	r.open(r.ui.link + "key?key=/counter")
	r.follow("Older versions", "v81") // it was written before the compacted revision
	r.shows("#value", "80")
	r.shows("main", "Earlier versions are compacted")
	r.open(r.ui.link + "keys?prefix=/many/&rev=2")
	r.shows("main", "is compacted")
	r.checkLayout("compacted")
	r.shows("#rows", "k000")
}
