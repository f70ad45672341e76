//go:build compat

package console

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// putMany writes each value in a revision of its own.
func (s store) putMany(count, bytes int, key func(int) string) {
	var writes errgroup.Group
	writes.SetLimit(32)
	ctx := harness.Context(s.t, 5*waitTimeout)
	for i := range count {
		writes.Go(func() error {
			_, err := s.Put(ctx, key(i), fmt.Sprintf("%0*d", bytes, i))
			return err
		})
	}
	must(s.t, writes.Wait())
}

// showsMember waits until a member's card contains the texts.
func (b *tab) showsMember(m *clustertest.Member, texts ...string) {
	b.t.Helper()
	b.await(fmt.Sprintf("[...document.querySelectorAll('.card')].find(e => e.innerText.includes('%x')).innerText", m.ID),
		texts...)
}

func TestBrowser_FollowerBehindASlowLink(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "it starts etcd itself")
	c := clustertest.Start(t, clustertest.Options{Partitions: true, Args: []string{"--election-timeout=5000"},
		Kinds: []harness.Kind{harness.Troupe, harness.Etcd, harness.Troupe}})
	leader, etcd, slow := c.Members[0], c.Members[1], c.Members[2]
	c.MoveLeader(t, leader)
	r := tour{startBrowser(t), startUI(t, "--endpoints="+leader.URL), store{leader.Client(t), t}}
	r.checksLayout = true
	r.open(r.ui.link + "members")
	r.shows("main", "All members serve")
	r.showsMember(etcd, "follower", "etcd has no debug pages")

	c.Throttle(slow, 40_000)
	r.store.putMany(12_000, 1000, func(i int) string { return fmt.Sprint("/k/", i) })
	r.shows(".verdict", "Serving, with problems", "3 of 3")
	r.showsMember(slow, "behind by")
	r.checkLayout("members-behind")
	r.openPagesOf(leader)
	r.shows("main", slow.Name+" is ", "entries behind", "it is catching up")
	r.open(r.ui.link + "doctor")
	r.submit("Run the checks", "entries behind", "have not asked to compare hashes", "!--hash-timeout")
	r.await("[...document.querySelectorAll('.finding')].find(e => /reads|behind/.test(e.innerText)).innerText",
		slow.Name, "check its link to the leader")
	r.follow("Members")
	r.showsMember(slow, "behind by")

	c.Heal()
	clustertest.Retry(t, "raise an alarm", func(ctx context.Context) error {
		_, err := leader.API.Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: slow.ID, Alarm: pb.AlarmType_NOSPACE})
		return err
	})
	for _, m := range c.Members {
		r.showsMember(m, "alarm NOSPACE on "+slow.Name, "!behind")
	}
}

func TestBrowser_FrozenAndKilledMembersUnderMutualTLS(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "debug pages")
	c := startSecured(t)
	// This spelling of the endpoints differs from the advertised one.
	flags := strings.Fields(strings.Replace(strings.Join(c.asRoot, " "), "--endpoints=https://", "--endpoints=", 1))
	r := tour{startBrowser(t), startUI(t, flags...), c.root}
	r.open(r.ui.link + "members")
	r.shows("main", "All members serve")
	address := strings.TrimPrefix(c.Members[0].URL, "https://")
	countAddress := fmt.Sprintf("document.querySelector('main').innerText.split(%q).length - 1", address)
	r.await(countAddress+" === 1", "true")

	leader := c.Leader(t)
	leader.Freeze(t)
	frozen := time.Now()
	r.showsMember(leader, "no answer")
	noticed := time.Since(frozen)
	r.shows("main", "Serving, with problems", "leader")
	t.Logf("the page showed the silence after %s, and the new leader after %s", noticed, time.Since(frozen))
	time.Sleep(5*time.Second - time.Since(frozen))
	leader.Thaw()
	r.shows("main", "All members serve")
	r.follow("Doctor")
	r.submit("Run the checks", leader.Name+": its process was paused for")
	r.follow("Members")
	r.openPagesOf(leader)
	r.follow("Actors")
	r.shows("main", "The process was paused for", "!No stall")

	r.follow("Cluster")
	r.await("getSelection().selectAllChildren(document.querySelector('article .mono'))")
	r.shows("#live", "paused while you select")
	r.await("getSelection()", "https://")
	r.await("getSelection().removeAllRanges()")
	r.await("document.getElementById('live').className", "live on")

	r.open(r.ui.link + "members")
	c.Members[0].Kill(t)
	r.showsMember(c.Members[0], "no answer")
	r.openPagesOf(c.Members[0])
	r.shows("main", "is not available")
	r.await(countAddress+" === 1", "true")
	c.Members[0].Start(t)
	r.shows("main", "Quorum confirmed")
}

func TestBrowser_WatcherThatHasStoppedReading(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "debug pages")
	m, s, _ := startSingle(t)
	conn, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(m.URL, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	must(t, err)
	defer func() { _ = conn.Close() }()
	watch, err := pb.NewWatchClient(conn).Watch(t.Context())
	must(t, err)
	must(t, watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}}))
	_, err = watch.Recv()
	must(t, err)
	b := startBrowser(t)
	b.open(m.URL + "/debug/clients")
	for _, c := range []struct{ writes, atLeast int }{{300, 100}, {2000, 2000}} {
		s.putMany(c.writes, 10_000, func(int) string { return "k" })
		b.shows("main > :first-child", "has not read watch/stream/")
		b.await(fmt.Sprint("document.querySelector('.stalled').innerText.split(': ')[1] >= ", c.atLeast), "true")
		b.shows("main", "not read for", "!reads history")
	}
	go func() {
		for err := error(nil); err == nil; {
			_, err = watch.Recv()
		}
	}()
	b.shows("main", "!has not read", "!not read for")
}

func TestBrowser_LeasesAndLongQueuesAreCurrent(t *testing.T) {
	harness.Slow(t)
	_, s, u := startSingle(t)
	b := startBrowser(t)
	lease := s.grant()
	s.put("/before", "", clientv3.WithLease(lease))
	b.open(u.link + "leases")
	b.shows("#live", "only the remaining time is live")
	b.focus("jump")
	b.leave("nonsense" + kb.Enter)
	b.shows("main", "hexadecimal")
	b.await("document.getElementById('jump').select()")
	b.leave(fmt.Sprintf("%#x%s", int64(lease), kb.Enter))
	b.shows("main", "/before")
	s.delete("/before")
	s.put("/after", "", clientv3.WithLease(lease))
	b.shows("body", "live", "/after", "!/before")

	s.put(fmt.Sprintf("/lock/%x", lease), "first", clientv3.WithLease(lease))
	for i := range 102 {
		waiter := s.grant()
		s.put(fmt.Sprintf("/lock/%x", waiter), fmt.Sprint("waiter-", i), clientv3.WithLease(waiter))
	}
	b.open(u.link + "lock?prefix=/lock/")
	b.shows("#rows tr", "holder", "first")
	s.revoke(lease)
	b.shows("#rows tr", "holder", "waiter-0")
}

func TestBrowser_ChangesAndEditsThatAreOvertaken(t *testing.T) {
	harness.Slow(t)
	_, s, u := startSingle(t, "--write")
	b := startBrowser(t)
	b.checksLayout = true
	s.put("/a/busy", `{"pool":20}`)
	s.putMany(1500, 4, func(int) string { return "/a/busy" })
	b.open(u.link + "changes?last=1500")
	b.focus("jump")
	b.leave("/a/" + kb.Enter)
	b.shows("main", "1,500 changes")
	b.follow("busy")
	b.checkLayout("diffs-period")
	b.leave("u")
	b.shows("main", "1,500 changes", "!up to revision")
	b.follow("busy", "Value before the period")
	b.shows("#value", `"pool": 20`)
	b.focus("find")
	b.leave(`"pool": 20` + kb.Enter)
	b.shows("#matches", "/a/busy")

	s.put("/a/again", "first")
	s.delete("/a/again")
	s.put("/a/again", "second")
	s.put("/a/gone", "")
	s.delete("/a/gone")
	b.open(u.link + "changes?prefix=/a/")
	b.follow("again")
	b.await("document.querySelectorAll('.change').length", "3")
	b.leave("u")
	_, err := s.Compact(harness.Context(t, waitTimeout), s.put("/other", "")-1)
	must(t, err)
	b.follow("gone")
	b.shows("main", "is compacted", "backup log", "does not exist")
	b.open(u.link + "changes?prefix=/a/")
	b.shows("main", "at least", "1+")
	_, err = s.Compact(harness.Context(t, waitTimeout), s.put("/other", ""))
	must(t, err)
	b.follow("again")
	b.shows("main", "what still exists")
	b.checkLayout("diffs-compacted")
	b.follow("Versions", "Look for a deleted version")
	b.shows("main", "no earlier version", "is compacted")

	b.open(u.link + "change?do=edit&key=/a/again")
	b.await("document.querySelector('textarea').value = 'mine'")
	b.submit("Review", "-second")
	s.put("/a/again", "rival")
	b.submit("Write this change", "changed meanwhile")
	b.submit("Review", "-rival", "+mine")
	b.checkLayout("overtaken")
	b.follow("Write this change")
	s.holds("/a/again", "mine", 0)

	b.open(u.link + "keys?prefix=/odd%FF/")
	b.follow("New key")
	b.await("document.activeElement.name", "typed")
	b.press("x" + kb.Tab + "v")
	b.submit("Review", "+v")
	b.follow("Write this change")
	s.holds("/odd\xff/x", "v", 0)
	u.get("find?q=%22pool%22:+21").is(http.StatusOK, "Nothing matches")
}
