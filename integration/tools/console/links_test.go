//go:build slow

package console

import (
	"cmp"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

var (
	anchor = regexp.MustCompile(`<a [^>]*href="([^"]*)"`)
	// filler matches the keys that only make a folder longer than a page. The first stands for all.
	filler = regexp.MustCompile(`(key=/a/many/k)\d{3}`)
)

// crawler follows every link of the pages that it reads. Parameters combine into thousands of pages, so it reads the
// links of a page only if that is the first with one of its parameters, among the pages about the same key or folder.
type crawler struct {
	t           *testing.T
	name, start string
	// writable is the prefix of the keys that the console can change, if there are any.
	writable string
	// sources has the page on which each link was found.
	sources map[string]string
}

func (c *crawler) crawl(t *testing.T) {
	c.t = t
	queue := append([]string{c.start}, slices.Sorted(maps.Keys(c.sources))...)
	shapes := map[string]bool{}
	for i := 0; i < len(queue); i++ {
		page := c.follow(queue[i])
		base, err := url.Parse(page.url)
		must(c.t, err)
		if !addShapes(shapes, base) {
			continue
		}
		for _, match := range anchor.FindAllStringSubmatch(page.body, -1) {
			target, err := base.Parse(filler.ReplaceAllString(html.UnescapeString(match[1]), "${1}000"))
			must(c.t, err)
			if address := target.String(); c.sources[address] == "" {
				c.sources[address] = page.url
				queue = append(queue, address)
			}
		}
	}
	t.Logf("followed %d links", len(queue))
}

// addShapes reports whether a page is of a new kind.
func addShapes(shapes map[string]bool, page *url.URL) bool {
	before := len(shapes)
	query := page.Query()
	subject := path.Base(page.Path) + " " + query.Get("key") + query.Get("prefix")
	shapes[subject] = true
	for name := range query {
		shapes[subject+" "+name+query.Get("do")] = true
	}
	return len(shapes) > before
}

func (c *crawler) follow(address string) httpResult {
	page := send(c.t, http.MethodGet, address, "")
	target, err := url.Parse(address)
	must(c.t, err)
	var fault string
	switch query := target.Query(); {
	case page.status != http.StatusOK:
		fault = fmt.Sprint("has the status ", page.status)
	case strings.Contains(page.body, "may not see the users"):
		fault = "only refuses"
	case query.Has("do") && (c.writable == "" || !mayOverlap(query.Get("key"), c.writable)):
		fault = "offers a write that would be refused"
	default:
		return page
	}
	c.t.Errorf("%s %s; the link is on %s", target.RequestURI(), fault, c.sources[address])
	return page
}

func mayOverlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

// fillForLinks makes every kind of link appear.
func fillForLinks(s store) {
	s.put("/hidden/key", "")
	s.put("/b/once", "one")
	for i := range 101 {
		s.put(fmt.Sprintf("/a/many/k%03d", i), "")
	}
	for i := range 17 {
		s.put("/a/busy", fmt.Sprintf(`{"n":%d}`, i))
	}
	for _, key := range []string{"/a/secrets/db", "/b/again", "/a/deleted"} {
		s.put(key, "first")
		s.put(key, "second")
	}
	s.delete("/b/again")
	s.put("/b/again", "third")
	lease := s.grant()
	s.put(fmt.Sprintf("/a/lock/%x", lease), "holder", clientv3.WithLease(lease))
	s.delete("/a/deleted")
}

func crawlAll(t *testing.T, when string, crawlers []*crawler) {
	var running sync.WaitGroup
	for _, c := range crawlers {
		running.Go(func() { t.Run(when+" "+c.name, c.crawl) })
	}
	running.Wait()
}

func TestLinks_AllLeadSomewhere(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "debug pages")
	t.Parallel()
	server := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	s := store{server.Client(t), t}
	fillForLinks(s)
	last := s.put("/a/last", "")
	for _, line := range []string{
		"user add root:secret", "user add ann:secret", "role add two", "user grant-role ann two",
		"role grant-permission two readwrite /a/ --prefix", "role grant-permission two read /b/ --prefix", "auth enable",
	} {
		administer(t, server, line)
	}
	var crawlers []*crawler
	for _, c := range []struct{ user, writable string }{{"root", ""}, {"root", "/"}, {"ann", ""}, {"ann", "/a/"}} {
		u := startUI(t, "--endpoints="+server.URL, "--user="+c.user+":secret", fmt.Sprint("--write=", c.writable != ""))
		search := map[string]string{u.link + "find?q=k": "the search form"}
		name := c.user + " writes " + cmp.Or(c.writable, "nothing")
		crawlers = append(crawlers, &crawler{t, name, u.link, c.writable, search})
	}
	crawlAll(t, "before a compaction", crawlers)
	// The compaction takes every revision that a link names, and leaves a deletion without its value.
	administer(t, server, "del /a/last --user=root:secret")
	administer(t, server, fmt.Sprint("compaction --user=root:secret ", last+1))
	crawlAll(t, "after it", crawlers) // with the links found so far, as on pages that have stayed open
}

func TestLinks_FirstPageStaysWithinTheUsersRange(t *testing.T) {
	t.Parallel()
	server := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	for _, line := range []string{
		"put /k/m 1", "put /k/n 2", "user add root:secret", "user add ann:secret", "role add part",
		"user grant-role ann part", "role grant-permission part read /k/m /k/t", "auth enable",
	} {
		administer(t, server, line)
	}
	u := startUI(t, "--endpoints="+server.URL, "--user=ann:secret")
	u.get("").is(http.StatusOK, "2 keys", "!First page")
	u.get(u.get("keys?prefix=/k/&from=/k/n&to=/k/t").linkNamed("First page")).is(http.StatusOK, "2 keys", "!First page")
}
