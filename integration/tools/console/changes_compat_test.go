//go:build compat

package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/integration/harness"
)

const nodes = 200

// nested encodes a protobuf field that holds a string or a message.
func nested(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

// shopObject encodes an object as kube-apiserver stores it.
func shopObject(version, kind, name, fields string) string {
	metadata := nested(1, nested(1, name), nested(3, "shop"))
	return "k8s\x00" + nested(1, nested(1, version), nested(2, kind)) + nested(2, metadata, fields)
}

func deploymentWith(image, condition string) string {
	container := nested(2, nested(1, "web"), nested(2, image))
	spec := nested(2, nested(3, nested(2, container)))
	return shopObject("apps/v1", "Deployment", "web", spec+nested(3, nested(6, nested(1, condition))))
}

func nodeLease(node int) string {
	return fmt.Sprintf("/registry/leases/kube-node-lease/node-%d", node%nodes)
}

// heartbeats writes the leases of all nodes, each write in a revision of its own.
func (s store) heartbeats(count int) { s.putMany(count, 500, nodeLease) }

// incident hides a new image and a deleted ConfigMap among 10,000 heartbeats, and returns their times. The pauses are
// longer than the tolerance, so that neither change passes with the other's time, or with the present.
func (s store) incident() (changed, deleted time.Time) {
	const web, settings = "/registry/deployments/shop/web", "/registry/configmaps/shop/settings"
	const pause = 4 * time.Second
	s.put(web, deploymentWith("shop/web:1.4", "Available"))
	s.put(settings, shopObject("v1", "ConfigMap", "settings", nested(2, nested(1, "currency"), nested(2, "EUR"))))
	for _, name := range []string{"pods/shop/web-5c7f9-x2k4q", "secrets/shop/database", "services/endpoints/shop/web"} {
		s.put("/registry/"+name, "")
	}
	s.heartbeats(2000)
	s.put(web, deploymentWith("shop/web:1.5", "Available"))
	changed = time.Now()
	s.put(web, deploymentWith("shop/web:1.5", "Progressing"))
	s.put("/registry/replicasets/shop/web-84bd6", "")
	s.put("/registry/pods/shop/web-84bd6-m9t7w", "")
	s.heartbeats(4000)
	s.put("/registry/services/endpoints/shop/web", "")
	s.delete("/registry/pods/shop/web-5c7f9-x2k4q")
	time.Sleep(time.Until(changed.Add(pause)))
	s.delete(settings)
	deleted = time.Now()
	time.Sleep(pause)
	s.heartbeats(4000)
	return changed, deleted
}

// showsTime requires one time of day, within 3 s of the true one.
func (b *tab) showsTime(selector string, want time.Time) {
	b.t.Helper()
	got := b.shows(selector)
	const tolerance = 3 * time.Second
	for at := want.Add(tolerance).UTC().Truncate(time.Second); want.Sub(at) <= tolerance; at = at.Add(-time.Second) {
		if got == at.Format(time.TimeOnly) || got == at.Format(time.DateTime) {
			return
		}
	}
	b.t.Errorf("the time is shown as %q, and was %s", got, want.UTC())
}

func TestBrowser_FindsChangesAmongHeartbeats(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "it starts etcd itself")
	t.Run("troupe", func(t *testing.T) { findChanges(t, harness.Troupe) })
	t.Run("etcd", func(t *testing.T) { findChanges(t, harness.Etcd) })
}

func findChanges(t *testing.T, kind harness.Kind) {
	server := harness.Start(t, harness.Options{Kind: kind})
	u := startUI(t, "--endpoints="+server.URL)
	hasTimes := kind == harness.Troupe
	if hasTimes {
		harness.Eventually(t, waitTimeout, "the first note", func() error {
			return contains(u.get("changes").body,
				"1 hour")
		})
	}
	changed, deleted := store{server.Client(t), t}.incident()
	b := startBrowser(t)
	b.checksLayout = hasTimes
	for _, c := range []struct {
		view, key, card, line string
		at                    time.Time
	}{
		{"diffs-image", "registry/deployments/shop/web", ".change + .change", "image: shop/web:1.5", changed},
		{"diffs-deleted", "registry/configmaps/shop/settings", ".change", "-  currency: EUR", deleted},
	} {
		b.open(u.link)
		b.follow("Changes", "All", c.key)
		b.shows(c.card, c.line, "troupectl revert /"+c.key, "docs/kubeadm.md")
		if hasTimes {
			b.showsTime(c.card+" .when", c.at)
		} else {
			b.shows(c.card+" .when", "unknown")
		}
		b.checkLayout(c.view)
	}
	b.follow("Versions")
	b.shows("#value", "currency: EUR")
	b.checkLayout("versions-with-times")

	b.open(u.link + "changes?prefix=/registry/")
	b.shows("main", "1,000 changes to 200 keys", "kube-node-lease/", "!settings")
	b.follow("All")
	b.checksLayout = true
	b.checkLayout("changes-" + kind.String())
	if hasTimes {
		b.focus("since")
		b.leave(deleted.Add(-time.Second).UTC().Format(time.DateTime) + kb.Enter)
		b.shows("main", "configmaps/shop/settings", "!secrets/shop/database")
	}
}
