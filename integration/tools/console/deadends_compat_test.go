//go:build compat

package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func TestBrowser_NoStepIsADeadEnd(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "times and debug pages")
	m, s, u := startSingle(t, "--write")
	r := tour{startBrowser(t), u, s}
	r.longerPeriod()
	r.deepMatch()
	r.editOfADeletedKey()
	r.typedLeases(pb.NewLeaseClient(s.ActiveConnection()))

	first := s.put("/flip", "on")
	off := s.put("/flip", "off")
	s.put("/flip", "on")
	r.open(fmt.Sprint(u.link, "key?key=/flip&rev=", first))
	r.shows("main", "has this value again", "!Put this version back")
	r.open(fmt.Sprint(u.link, "key?key=/flip&rev=", off))
	r.shows("main", "Put this version back", "!again")

	r.open(u.link + "change?do=create&key=/empty")
	r.submit("Review", "its value is empty", "!No line differs")

	_, err := chromedp.Call(r.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}},
	})
	must(t, err)
	r.open(m.URL + "/debug/clients")
	r.await(`(s => s.color + ' on ' + s.backgroundColor)(getComputedStyle(document.querySelector('footer .tag')))`,
		"rgb(236, 231, 220) on rgb(26, 31, 38)") // a contrast of 13:1
}

func (r tour) longerPeriod() {
	for i := range 150 {
		r.store.put(fmt.Sprintf("/many/%03d", i), "")
	}
	r.store.put("/gone", "")
	r.store.delete("/gone")
	present, err := r.store.Get(harness.Context(r.t, waitTimeout), "/gone")
	must(r.t, err)
	_, err = r.store.Compact(harness.Context(r.t, waitTimeout), present.Header.Revision)
	must(r.t, err)

	r.open(r.ui.link + "keys?prefix=/many/")
	r.follow("More", "Changes")
	for _, period := range []string{"10 minutes", "1 hour", "All"} {
		r.follow(period)
		r.shows("main", "to 150 keys", "!left out")
	}
	r.open(r.ui.link + "key?key=/gone")
	r.follow("Look for a deleted version")
	r.shows("main", "is compacted", "backup log", "!Look for a deleted version")
}

func (r tour) deepMatch() {
	filler := strings.Repeat("a line of text\n", 10_000)
	r.store.put("/deep/text", filler+"the <Needle> here\n"+filler)
	r.store.put("/deep/json", "["+strings.Repeat("1,", 20_000)+`{"a":"<needle>"}]`)
	for _, key := range []string{"/deep/text", "/deep/json"} {
		r.open(r.ui.link + "find?within=/deep/&q=<needle>")
		r.follow(key)
		r.shows("#match", "eedle>")
		r.await(`(m => (b => document.elementFromPoint(b.x + 1, b.y + 1) === m)(m.getBoundingClientRect()))`+
			`(document.getElementById('match'))`, "true")
	}
	r.ui.get(`key?key=/deep/json&q="a":"`).is(http.StatusOK, `class="text"`, `id="match"`)
}

func (r tour) editOfADeletedKey() {
	r.store.put("/edited", "a\r\n")
	r.open(r.ui.link + "change?do=edit&key=/edited")
	r.await("document.activeElement.name", "value")
	r.press("b")
	r.submit("Review", "Write this change")
	r.store.delete("/edited")
	r.submit("Write this change", "deleted meanwhile")
	r.submit("Review", "creates it again")
	r.follow("Write this change")
	if value := string(r.store.read("/edited").GetValue()); value != "ba\r\n" && value != "a\r\nb" {
		r.t.Errorf("the value is %q", value)
	}
}

func (r tour) typedLeases(leases pb.LeaseClient) {
	const short = 1000
	_, err := leases.LeaseGrant(harness.Context(r.t, waitTimeout), &pb.LeaseGrantRequest{ID: short, TTL: 3600})
	must(r.t, err)
	for _, lease := range []clientv3.LeaseID{r.store.grant(), short} {
		key := fmt.Sprint("/", strings.Repeat("long", 30), int64(lease))
		r.store.put(key, "", clientv3.WithLease(lease))
		r.open(r.ui.link + "leases")
		r.await("[...document.querySelectorAll('td .step')].every(a => a.getClientRects().length === 1)", "true")
		r.focus("jump")
		r.leave(fmt.Sprint(int64(lease), kb.Enter))
		r.shows("main", fmt.Sprintf("Lease %x", int64(lease)), key)
	}
}
