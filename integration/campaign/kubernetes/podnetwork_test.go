//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"strings"
	"time"

	"troupe/integration/testpki"
)

// dnsCache is CoreDNS's usual setting.
const dnsCache = 30 * time.Second

// record is a pod's name in the DNS. The caches are as stale as they can be: every other node has looked the name up
// just before the pod ended, and keeps that answer until it expires.
type record struct {
	name, address, cached string
	expires               time.Time
}

// connect gives the pod an address that none has had.
func (p *workload) connect() {
	p.locked(func() {
		p.addresses++
		p.address = fmt.Sprint("192.0.2.", 100+p.addresses)
		r := &p.records[p.ordinal]
		r.name, r.address = p.Spec.Hostname+"."+p.Spec.Subdomain+".default.svc", p.address
		p.publishNames()
	})
	p.changeAddress("add")
}

// disconnect takes the address away. Packets to it get no answer.
func (p *workload) disconnect() {
	p.changeAddress("delete")
	p.locked(func() {
		r := &p.records[p.ordinal]
		r.address, r.expires = "", time.Now().Add(dnsCache)
	})
}

func (p *workload) changeAddress(verb string) {
	_, err := output(p.node.command(p.t.Context(), "ip", "address", verb, p.address+"/24", "dev", "eth0"))
	p.check(err)
}

// publishNames writes to each node's hosts file what its cache would answer. The caller holds mu.
func (w *workers) publishNames() {
	for own, n := range w.nodes {
		var hosts strings.Builder
		for ordinal := range w.records {
			r := &w.records[ordinal]
			if time.Now().After(r.expires) {
				r.cached = r.address
			}
			address := r.cached
			if ordinal == own {
				address = r.address
			}
			if address != "" {
				fmt.Fprintln(&hosts, address, r.name)
			}
		}
		if old, _ := os.ReadFile(n.root + "/etc/hosts"); string(old) != hosts.String() {
			w.check(testpki.Replace(n.root+"/etc/hosts", []byte(hosts.String())))
		}
	}
}
