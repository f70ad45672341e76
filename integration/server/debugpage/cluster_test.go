//go:build compat

package debugpage

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// awaitMatch waits until one result of read matches all patterns.
func awaitMatch(t *testing.T, read func() string, patterns ...string) {
	t.Helper()
	harness.Eventually(t, limit, "the page matches", func() error {
		text := read()
		for _, pattern := range patterns {
			if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
				return fmt.Errorf("no %s in\n%s", pattern, text)
			}
		}
		return nil
	})
}

func startNamed(t *testing.T, c *clustertest.Cluster, names ...string) {
	t.Helper()
	for i, m := range c.Members {
		m.Name = names[i]
	}
	for _, m := range c.Members {
		m.SetArgs("--initial-cluster", c.InitialCluster())
	}
	c.Start(t)
}

func TestCluster_APartitionShowsOnBothSides(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no such page")
	t.Parallel()
	b := findBrowser(t)
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe), Partitions: true})
	startNamed(t, c, "berlin", "lisbon", "oslo")
	majority, minority := c.Members[0].URL+"/debug/cluster", c.Members[2].URL+"/debug/cluster"
	text := func(page string) func() string { return func() string { return fetch(t, page) } }
	c.MoveLeader(t, c.Members[2])
	awaitMatch(t, text(majority), `^Healthy`, `^oslo .* troupe .* 0 .*iB +none +berlin up, lisbon up$`)

	_, err := c.Members[2].Client(t).Grant(harness.Context(t, limit), 600)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members {
		awaitMatch(t, text(m.URL+"/debug/clients"), `; leases: 1\b`)
		awaitMatch(t, text(m.URL+"/debug/actors?format=json"), `"cluster_problems":\[\],"requests":{"per_second":\d`)
	}

	c.Isolate(c.Members[2])
	awaitMatch(t, text(majority), `^Cannot reach oslo \| Quorum confirmed: 2 of 3`, ` leader `,
		`lisbon up, oslo down$`, `berlin up, oslo down$`, `^oslo +\w+ +voter( +unknown){3} +none +berlin unknown`)
	awaitMatch(t, text(minority+"?format=json"), `"quorum":false,"voters":3,"voters_reachable":1`,
		`"role":"voter"[^{]*"applied_index":\d+,"lag_entries":null[^{]*"alarms":null`)
	awaitMatch(t, func() string { return b.dom(t, majority) },
		`verdict unhealthy">\s*<h2>Cannot reach oslo<`, `<line class="up".*(\s<line class="down".*){2}`)
	awaitMatch(t, func() string { return b.dom(t, minority) },
		`<h2>No quorum: cut off from berlin, lisbon<`, `<line class="unknown".*(\s<line class="down".*){2}`)
	actors := c.Members[0].URL + "/debug/actors"
	awaitMatch(t, text(actors), `^healthy.*\ncluster: Cannot reach oslo`)
	awaitMatch(t, func() string { return b.dom(t, actors) }, `id="cluster"[^>]*"strip">`, `<title>cluster problem`,
		`id="problems">Cannot reach oslo<`)

	c.Heal()
	awaitMatch(t, text(minority), `^Healthy`)
}

func TestCluster_MixedWithTLSAndAuth(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no such page")
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Etcd},
		CA: testpki.NewCA("ca"), Args: []string{"--bcrypt-cost=4", "--strict-reconfig-check=false"}})
	ours, theirs := c.Members[0], c.Members[1]
	startNamed(t, c, "a", "b")
	learner := c.NewMember(t, harness.Troupe)
	learner.Name, learner.Args = "c", []string{"--learner-role=read-only"}
	c.Announce(t, learner, true)
	learner.Start(t)
	read := func(m *clustertest.Member, path string) func() string {
		return func() string {
			s := secured{Server: m.Server}
			return s.expect(t, http.StatusOK, "GET "+m.URL+path, basic("root", clustertest.RootPassword))
		}
	}
	const page = "/debug/cluster"
	c.MoveLeader(t, theirs)
	awaitMatch(t, read(ours, page), `^Healthy`, ` leader `, ` follower `, `^b .* etcd 3\.\S+ +0 .*iB +none +a up, c up$`,
		`^c .* learner \(read-only\) +troupe .* 0 `)

	clustertest.Retry(t, "raise an alarm", func(ctx context.Context) error {
		_, err := ours.API.Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: theirs.ID, Alarm: pb.AlarmType_NOSPACE})
		return err
	})
	c.EnableAuth(t)
	awaitMatch(t, read(ours, "/debug/actors"), `^unhealthy: puts are refused \|`) // only the alarm is a problem
	awaitMatch(t, read(learner, page), `^Alarm NOSPACE is raised`, ` leader `, `^a .*iB +none +b up, c up$`,
		`^b .* etcd 3\.\S+ +0 .*iB +NOSPACE +a up, c up$`)

	theirs.Kill(t)
	for _, m := range c.Others(theirs) {
		awaitMatch(t, read(m, page), `^No quorum: cut off from b `, `^a .* b down, c up$`)
	}
}

func TestPages_HostileNamesStayText(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no such pages")
	t.Parallel()
	hostile := "</title><xmp>\"'\x1b[2J\u202e\u009b" + strings.Repeat("W", 3000)
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe)})
	m := c.Members[0]
	startNamed(t, c, hostile, "peer")
	client, ctx := m.Client(t), harness.Context(t, limit)
	key := "<xmp>&#\x1b\u202e\xff/+?/"
	for _, k := range []string{key + "inner/k", strings.Repeat("W", 3000) + "/k", "/registry/pods/web", "plain"} {
		clustertest.Retry(t, "put", func(ctx context.Context) error { // an election may interrupt it
			_, err := client.Put(ctx, k, "v")
			return err
		})
	}
	client.Watch(ctx, key)
	check := func(page, text string) {
		if strings.ContainsAny(text, "\x1b\u202e\u009b") || !utf8.ValidString(text) ||
			strings.Contains(text, strings.Repeat("W", 2000)) {
			t.Errorf("%s has a raw name: %q", page, text)
		}
	}
	checkHTML := func(page, text string) {
		check(page, text)
		if strings.Contains(text, "<xmp") || !strings.Contains(text, "&lt;xmp&gt;") ||
			!strings.Contains(text, `<nav><a href="/debug/cluster"`) {
			t.Errorf("%s has a name as markup, or no navigation: %q", page, text)
		}
	}
	for _, page := range []string{"/debug", "/debug/cluster", "/debug/actors", "/debug/clients", "/debug/keyspace"} {
		check(page, fetch(t, m.URL+page))
		checkHTML(page, fetch(t, m.URL+page+"?format=html"))
	}
	keyspace := m.URL + "/debug/keyspace"
	link := regexp.MustCompile(`href="([^"]+)"><bdi class="mono">&#34;&lt;xmp`).
		FindStringSubmatch(fetch(t, keyspace+"?format=html"))
	if link == nil {
		t.Fatal("the prefix has no link")
	}
	inner := fetch(t, keyspace+html.UnescapeString(link[1])+"&format=html")
	checkHTML(link[1], inner)
	if !strings.Contains(inner, "/inner/") || strings.Contains(inner, "/registry/") {
		t.Errorf("the link does not lead into the prefix:\n%s", inner)
	}
	for _, page := range []string{"/debug/cluster", "/debug/actors"} { // their scripts handle member names
		checkHTML(page, findBrowser(t).dom(t, m.URL+page))
	}
}
