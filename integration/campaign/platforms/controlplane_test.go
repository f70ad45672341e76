//go:build kubernetes

package platforms

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
)

var objects = flag.Int("platforms.objects", 1200, "how many objects kubectl creates")

// writers is the number of concurrent kubectl processes for each kind of object.
const writers = 2

// The only API server uses all three members, so that it fails over.
func testControlPlane(t *testing.T) {
	nodes := newNodes(t, 3)
	admin := nodes[0]
	apiServer := admin.initCluster(t,
		clusterOptions{apiServerFlags: []string{uncachedConfigMaps, "etcd-servers=" + clientURLs(nodes, ",")}})
	for _, n := range nodes[1:] {
		n.join(t, admin)
		n.shell(t, "rm "+manifests+"kube-*") // they would only take CPU time
	}
	collections := loadThroughKills(t, admin, nodes)
	apiServer.check(t)
	compareHashes(t, nodes, collections[0].list(t).meta.ResourceVersion)
}

// loadThroughKills creates, pages and watches ConfigMaps and Secrets while each of the members is killed as the leader.
func loadThroughKills(t *testing.T, admin *node, nodes []*node) []*collection {
	run(t, admin.command(t.Context(), "kubectl", "create", "namespace", namespace))
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var collections []*collection
	for _, kind := range []string{"ConfigMap", "Secret"} { // Secrets pass through the API server's watch cache
		c := &collection{kind: kind, admin: admin, acknowledged: map[string]int64{}, watched: map[string]object{}}
		c.revision = c.list(t).meta.ResourceVersion
		watchers.Go(func() { c.watch(ctx, t, admin) })
		collections = append(collections, c)
	}

	// Every member is killed once, so each of the API server's watches has to move.
	perRound := max(*objects/len(nodes)/len(collections), 10)
	var listings []*listing
	for round, n := range nodes {
		listings = append(listings, killLeader(t, nodes, n, collections, round*perRound, perRound)...)
	}
	for _, c := range collections {
		c.waitWatched(t, len(nodes)*perRound)
		c.check(t)
		l := c.list(t)
		l.finish(t)
		listings = append(listings, l)
	}
	for _, l := range listings {
		l.check(t)
	}
	return collections
}

// killLeader makes the victim the leader, kills it while kubectl adds objects to each collection, and restarts it once
// they all exist. It returns lists that began before the kill and ended after it.
func killLeader(t *testing.T, nodes []*node, victim *node, all []*collection, have, add int) (listings []*listing) {
	early := add / 5
	startCreating(t, all, have, early).Wait()
	for _, c := range all {
		listings = append(listings, c.list(t))
	}
	moveLeader(t, nodes, victim)
	pending := func() (count int) {
		for _, c := range all {
			c.mu.Lock()
			count += have + add - len(c.acknowledged)
			c.mu.Unlock()
		}
		return count
	}
	killAt := pending() * 9 / 10
	creators := startCreating(t, all, have+early, add-early)
	harness.Eventually(t, limit, "kubectl creates objects", func() error {
		if count := pending(); count > killAt {
			return fmt.Errorf("%d to go", count)
		}
		return nil
	})
	victim.etcd.kill(t)
	left := pending()
	t.Logf("%s: killed the leader with %d creations to go", victim.name, left)
	if left == 0 {
		t.Fatal("the load ended before the kill; use more objects")
	}
	for _, l := range listings {
		l.finish(t)
	}
	creators.Wait()
	victim.etcd.restart(t)
	for _, n := range nodes {
		n.etcd.check(t)
	}
	return listings
}

func startCreating(t *testing.T, all []*collection, first, count int) *sync.WaitGroup {
	var creators sync.WaitGroup
	t.Cleanup(creators.Wait)
	for _, c := range all {
		var shares [writers][]string
		for i := range count {
			shares[i%writers] = append(shares[i%writers], fmt.Sprint("o", first+i))
		}
		for _, names := range shares {
			creators.Go(func() { c.create(t, names) })
		}
	}
	return &creators
}

// client connects to the node's member with kubeadm's health check certificate.
func (n *node) client(t *testing.T) *clientv3.Client {
	const name = pki + "etcd/healthcheck-client"
	pair, err := tls.X509KeyPair(n.read(t, name+".crt"), n.read(t, name+".key"))
	must(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(n.read(t, pki+"etcd/ca.crt"))
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{n.clientURL()}, TLS: config, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func moveLeader(t *testing.T, nodes []*node, to *node) {
	eventually(t, to.name+" leads", func() error {
		ctx := harness.Context(t, 10*time.Second)
		status, err := to.client(t).Status(ctx, to.clientURL())
		if err != nil || status.Leader == status.Header.MemberId {
			return err
		}
		for _, n := range nodes {
			_, _ = n.client(t).MoveLeader(ctx, status.Header.MemberId) // only the leader agrees
		}
		return fmt.Errorf("%x leads", status.Leader)
	})
}

func compareHashes(t *testing.T, nodes []*node, revision int64) {
	eventually(t, "all members have the same HashKV", func() error {
		hashes := map[uint32][]string{}
		for _, n := range nodes {
			r, err := n.client(t).HashKV(harness.Context(t, limit), n.clientURL(), revision)
			if err != nil {
				return err
			}
			hashes[r.Hash] = append(hashes[r.Hash], n.name)
		}
		if len(hashes) > 1 {
			return fmt.Errorf("they have %v", hashes)
		}
		t.Logf("HashKV at revision %d: %v", revision, hashes)
		return nil
	})
}
