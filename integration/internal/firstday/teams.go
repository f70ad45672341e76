package firstday

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
	"troupe/integration/tools/manual"
)

// teams is a cluster that the teams shop and pay share. Shop makes the mistakes.
type teams struct {
	*site
	docs string
}

// RunTeams founds a cluster with a backup for two teams. While one keeps writing, the other deploys a mistake and
// floods the cluster, and a host is lost. The administrator types only what troupectl prints and what the manual in
// docs shows. All machines need systemd, and share the directory that holds backup.
func RunTeams(t *testing.T, admin Machine, machines [4]Machine, backup, docs string) {
	s := teams{&site{t: t, admin: admin, machines: map[string]Machine{}, hosts: map[string]string{}}, docs}
	for i, name := range memberNames[:3] {
		s.machines[name] = machines[i]
		s.hosts[name] = machines[i].IP
	}
	s.task("set up the cluster", func() {
		s.follow(fmt.Sprintf("troupectl init m1=%s m2=%s m3=%s --backup-url '%s' --set %s",
			s.hosts["m1"], s.hosts["m2"], s.hosts["m3"], backup, "listen-metrics-urls=http://0.0.0.0:2381"))
	})
	s.contains(s.run(machines[0], "systemctl show --value --property RequiresMountsFor troupe"), backup)
	s.task("add two teams", func() {
		s.follow("troupectl cert client shop")
		s.follow("troupectl cert client pay")
	})
	payments := s.startPayments()
	s.undoDeployment(payments)
	s.limitFlood(payments)
	s.replaceHost(machines[3])
	payments.awaitMore()
	payments.check()
	s.await("troupectl doctor --strict --max-fsync 1h --max-peer-latency 1h --max-wait 1h --max-pause 1h " +
		"--max-quota-percent 100")
	s.contains(s.asRoot("troupectl backup verify"), "is valid")
}

func (s teams) task(name string, run func()) {
	s.typed = 0
	run()
	s.t.Logf("commands to %s: %d", name, s.typed)
}

var textBlock = regexp.MustCompile("(?s)```text\n(.*?)```")

// shown returns the blocks of commands in a section of the manual.
func (s teams) shown(page, section string) (blocks []string) {
	text, err := os.ReadFile(filepath.Join(s.docs, page))
	s.must(err)
	for _, match := range textBlock.FindAllStringSubmatch(manual.Section(string(text), section), -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// typeIn runs commands of the manual on the administrator's machine.
func (s teams) typeIn(commands string) string {
	s.typed += strings.Count(commands, "\n")
	out := s.asRoot(commands)
	s.t.Logf("$ %s%s", commands, out[max(0, len(out)-1000):])
	return out
}

func (s teams) as(team, commands string) {
	s.asRoot("export " + asClient(team) + "\n" + commands)
}

func (s teams) undoDeployment(payments *payments) {
	s.asRoot("for team in shop pay; do troupectl role grant-permission $team readwrite /flags/ --prefix; done")
	s.as("shop", "for key in /shop/{price,stock} /flags/{banner,checkout}; do troupectl put $key good; done")
	s.as("shop", "troupectl put /shop/price bad; troupectl del /shop/stock; troupectl put /shop/new bad")
	payments.awaitMore()
	s.as("shop", "troupectl put /flags/banner bad; troupectl put /flags/checkout bad")
	s.as("pay", "troupectl put /flags/checkout fixed")
	s.await("troupectl backup log /flags/ --by pay | grep checkout")

	blocks := s.shown("undo.md", "Undo one user's changes")
	var revision int64
	var user string
	s.task("find who did it", func() {
		lines := strings.Split(s.typeIn(blocks[0]), "\n")
		var at string
		_, err := fmt.Sscanf(lines[len(lines)-2], "%s %d PUT %s", &at, &revision, &user)
		s.must(err)
	})
	s.task("undo only that", func() {
		found := strings.NewReplacer("4711", fmt.Sprint(revision-1), "--by shop", "--by "+user+" --yes")
		s.contains(s.typeIn(found.Replace(blocks[1])), "others     /flags/checkout\n")
	})
	s.contains(s.asRoot("troupectl get /flags/ --prefix; troupectl get /shop/ --prefix; echo end"),
		"/flags/banner\ngood\n/flags/checkout\nfixed\n/shop/price\ngood\n/shop/stock\ngood\nend")
}

func (s teams) limitFlood(payments *payments) {
	initialMembers := memberNames[:3]
	started := s.startTimes(initialMembers)
	ctx, stop := context.WithCancel(harness.Context(s.t, waitTimeout))
	defer stop()
	var floods sync.WaitGroup
	var refused atomic.Int64
	for _, name := range initialMembers {
		client := s.connectTeam("shop", name)
		floods.Go(func() {
			for ctx.Err() == nil {
				_, err := client.Put(ctx, "/shop/flood", strings.Repeat("x", 100_000))
				if err != nil && strings.Contains(err.Error(), "prefix quota exceeded") {
					refused.Add(1)
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	payments.awaitMore()
	s.task("set a quota", func() {
		blocks := s.shown("limits.md", "Change a quota")
		for _, name := range initialMembers {
			s.typed += strings.Count(blocks[0], "\n")
			s.run(s.machines[name], blocks[0])
		}
		s.typeIn(blocks[1])
	})
	floods.Wait()
	if now := s.startTimes(initialMembers); refused.Load() != int64(len(initialMembers)) || now != started {
		s.t.Fatalf("%d members refuse the flood; they started at\n%sand now at\n%s", refused.Load(), started, now)
	}
	payments.awaitMore()
	s.as("shop", "troupectl del /shop/flood")
	s.asRoot(`troupectl compact --physical "$(troupectl get x -w fields | sed -n 's/"Revision" : //p')"`)
	s.await(asClient("shop") + " troupectl put /shop/flood over")
}

func (s teams) replaceHost(spare Machine) {
	s.run(s.machines["m3"], "ip link set eth0 down; systemctl mask troupe; systemctl kill --signal KILL troupe")
	s.await("troupectl put greeting again --command-timeout 5s --endpoints " + s.url("m1", clientPort))
	s.task("replace a host", func() {
		delete(s.machines, "m3")
		s.follow("troupectl cert revoke m3")
		s.machines["m3"] = spare
		s.hosts["m3"] = spare.IP
		s.follow("troupectl cert member m3=" + spare.IP)
	})
	s.await("troupectl member list | grep 'started, m3, .*" + spare.IP + ".*, false'; troupectl endpoint health")

	const shared = `sed -n '/same on all members/,$p' /etc/troupe/troupe.yaml | tr -d '"' | sort; systemctl cat troupe`
	if old, fresh := s.run(s.machines["m1"], shared), s.run(spare, shared); old != fresh {
		s.t.Errorf("m1 has the settings\n%s\nand the new host has\n%s", old, fresh)
	}
	metrics := s.run(s.admin, "curl -fsS http://"+spare.IP+":2381/metrics")
	s.contains(metrics, `troupe_store_prefix_quota_limit_bytes{prefix="/shop/"}`)
	s.contains(metrics, `troupe_protection_info{flag="backup-encrypt-to",value="keys `)
	s.as("shop", "troupectl put /shop/audited yes --endpoints "+s.url("m3", clientPort))
	harness.Eventually(s.t, waitTimeout, "a record in the new host's audit log", func() error {
		_, err := s.try(spare, `grep '"user":"shop".*/shop/audited' /var/log/troupe/audit.log`, "")
		return err
	})
}

func (s teams) connectTeam(team string, members ...string) *clientv3.Client {
	config := clientv3.Config{TLS: s.clientTLS(team)}
	for _, name := range members {
		config.Endpoints = append(config.Endpoints, s.url(name, clientPort))
	}
	client, err := clientv3.New(config)
	s.must(err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

// payments are the writes of the team pay, each to a new key. It repeats one only if the cluster has not answered, as
// during an election.
type payments struct {
	teams
	client       *clientv3.Client
	acknowledged atomic.Int64
	stop         func()
}

func paymentKey(n int64) string { return fmt.Sprintf("/pay/%06d", n) }

func (s teams) startPayments() *payments {
	p := &payments{teams: s, client: s.connectTeam("pay", "m1", "m2")}
	ctx, cancel := context.WithCancel(s.t.Context())
	var writer sync.WaitGroup
	p.stop = func() {
		cancel()
		writer.Wait()
	}
	s.t.Cleanup(p.stop)
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, err := p.client.Put(ctx, paymentKey(p.acknowledged.Load()), "paid")
			if err == nil {
				p.acknowledged.Add(1)
			} else if ctx.Err() == nil && !strings.Contains(err.Error(), "timed out") &&
				!strings.Contains(err.Error(), "leader") {
				s.t.Errorf("a payment was refused: %v", err)
			}
		}
	})
	p.awaitMore()
	return p
}

func (p *payments) awaitMore() {
	want := p.acknowledged.Load() + 10
	harness.Eventually(p.t, waitTimeout, "the payments go on", func() error {
		if got := p.acknowledged.Load(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

func (p *payments) check() {
	p.stop()
	want := p.acknowledged.Load()
	got, err := p.client.Get(harness.Context(p.t, waitTimeout), paymentKey(0), clientv3.WithRange(paymentKey(want)),
		clientv3.WithCountOnly())
	p.must(err)
	p.t.Logf("%d of the other team's %d acknowledged writes exist", got.Count, want)
	if got.Count != want {
		p.t.Fail()
	}
}
