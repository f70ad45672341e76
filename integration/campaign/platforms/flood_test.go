//go:build kubernetes

package platforms

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"troupe/integration/harness"
)

const (
	floodPrefix  = "/registry/configmaps/"
	floodPath    = "/api/v1/namespaces/" + namespace + "/configmaps"
	floodWriters = 32
	floodBytes   = 512 << 10

	leasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	leaseCount = 10
	// renewalTimeout is the kubelet's. It renews every 10 s and tries again after a failure; this test does neither.
	renewalTimeout = 10 * time.Second
	renewalPause   = 250 * time.Millisecond

	etcdCertificates = " --cacert " + pki + "etcd/ca.crt --cert " + pki + "etcd/healthcheck-client.crt --key " + pki +
		"etcd/healthcheck-client.key "
	troupectl = "troupectl --endpoints https://127.0.0.1:2379" + etcdCertificates
)

// The flood runs unhindered for 256 MiB, and then goes on against its quota.
func TestKubeadmFlood(t *testing.T) {
	takeTurn(t)
	n := newNodes(t, 1)[0]
	apiServer := n.initCluster(t, clusterOptions{apiServerFlags: []string{uncachedConfigMaps},
		etcdFlags: []string{"quota-prefix-bytes=" + floodPrefix + "=256Mi"}})
	n.shell(t, "kubectl create namespace "+namespace+"\nkubectl wait --for create --timeout 3m namespace/kube-node-lease")

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	leases, f := &renewals{api: n.apiClient(t)}, &flood{api: n.apiClient(t)}
	for i := range leaseCount {
		lease, err := leases.api.call(limit, http.MethodPost, leasesPath,
			fmt.Sprintf(`{"metadata":{"name":"node%d"},"spec":{"leaseDurationSeconds":40}}`, i))
		must(t, err)
		running.Go(func() { leases.renew(ctx, t, lease) })
	}
	for i := range floodWriters {
		running.Go(func() { f.write(ctx, t, fmt.Sprint("large", i)) })
	}

	n.awaitFloodFirst(t)
	t.Logf("the flood was named first after %d writes and %d refusals", f.written.Load(), f.refused.Load())
	eventually(t, "the quota refuses the flood", func() error {
		if f.refused.Load() < 4*floodWriters {
			return fmt.Errorf("%d writes, %d refusals", f.written.Load(), f.refused.Load())
		}
		return nil
	})
	n.shell(t, "kubectl -n "+namespace+" create secret generic other --from-literal a=b\nkubectl create namespace other")
	leases.awaitMore(t)
	stop()
	running.Wait()
	t.Logf("%d ConfigMap writes and %d refusals; %s", f.written.Load(), f.refused.Load(), leases)

	n.shell(t, "kubectl -n "+namespace+" delete configmap large0")
	if alarms, err := n.client(t).AlarmList(harness.Context(t, limit)); err != nil || len(alarms.Alarms) > 0 {
		t.Errorf("alarms: %v, %v", alarms, err)
	}
	t.Logf("troupectl keyspace:\n%s", n.shell(t, troupectl+"keyspace --top 3"))
	n.shell(t, troupectl+"compact --physical current")
	eventually(t, "ConfigMaps can be written after a compaction", func() error {
		_, err := f.api.call(limit, http.MethodPost, floodPath, largeConfigMap("after", 0))
		return err
	})
	n.etcd.check(t)
	apiServer.check(t)
}

// awaitFloodFirst waits until troupectl top and /debug/clients both have the flood in their first row of prefixes.
func (n *node) awaitFloodFirst(t *testing.T) {
	firstRow := regexp.MustCompile(`KEY PREFIX\n[^\n]* ` + floodPrefix + `, `)
	eventually(t, "top and the clients page name "+floodPrefix+" first", func() error {
		screen := n.shell(t, troupectl+"top")
		if !firstRow.MatchString(screen) {
			return fmt.Errorf("top shows\n%s", screen)
		}
		var page struct {
			Load struct{ Prefixes []struct{ Name string } }
		}
		text := n.shell(t, "curl -fsS"+etcdCertificates+"'https://127.0.0.1:2379/debug/clients?format=json'")
		must(t, json.Unmarshal([]byte(text), &page))
		if prefixes := page.Load.Prefixes; len(prefixes) == 0 || prefixes[0].Name != floodPrefix {
			return fmt.Errorf("the page has %v", prefixes)
		}
		t.Logf("troupectl top:\n%s", screen)
		return nil
	})
}

// flood rewrites large ConfigMaps as fast as it can.
type flood struct {
	api              *apiClient
	written, refused atomic.Int64
}

func largeConfigMap(name string, round int) string {
	return fmt.Sprintf(`{"metadata":{"name":%q},"data":{"value":"%d%s"}}`, name, round, strings.Repeat("v", floodBytes))
}

func (f *flood) write(ctx context.Context, t *testing.T, name string) {
	method, path := http.MethodPost, floodPath
	for round := 0; ctx.Err() == nil; round++ {
		switch _, err := f.api.call(limit, method, path, largeConfigMap(name, round)); {
		case err == nil:
			f.written.Add(1)
			method, path = http.MethodPut, floodPath+"/"+name
		case strings.Contains(err.Error(), "prefix quota exceeded") && strings.Contains(err.Error(), floodPrefix):
			f.refused.Add(1)
		default:
			t.Errorf("write of %s: %v", name, err)
			return
		}
	}
}

// renewals plays the kubelets' lease controllers.
type renewals struct {
	api *apiClient

	mu   sync.Mutex
	took []time.Duration
}

func (r *renewals) renew(ctx context.Context, t *testing.T, lease metadata) {
	for ctx.Err() == nil {
		began := time.Now()
		next, err := r.api.call(renewalTimeout, http.MethodPut, leasesPath+"/"+lease.Name, fmt.Sprintf(
			`{"metadata":{"name":%q,"resourceVersion":"%d"},"spec":{"leaseDurationSeconds":40,"renewTime":%q}}`,
			lease.Name, lease.ResourceVersion, began.UTC().Format("2006-01-02T15:04:05.000000Z")))
		if err != nil || next.ResourceVersion <= lease.ResourceVersion {
			t.Errorf("renewal of %+v: %+v, %v", lease, next, err)
			return
		}
		lease = next
		r.mu.Lock()
		r.took = append(r.took, time.Since(began))
		r.mu.Unlock()
		time.Sleep(renewalPause)
	}
}

func (r *renewals) sorted() []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(slices.Values(r.took))
}

// awaitMore waits for about three more renewals of each lease.
func (r *renewals) awaitMore(t *testing.T) {
	want := len(r.sorted()) + 3*leaseCount
	eventually(t, "the leases are renewed", func() error {
		if have := len(r.sorted()); have < want {
			return fmt.Errorf("%d of %d renewals", have, want)
		}
		return nil
	})
}

func (r *renewals) String() string {
	took := r.sorted()
	return fmt.Sprintf("%d renewals, median %v, slowest %v", len(took), took[len(took)/2], took[len(took)-1])
}
