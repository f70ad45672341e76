package transport

import (
	"net/netip"
	"sync"
)

// routesMax bounds the number of addresses that Routes remembers, because an address is not forgotten when its member
// leaves.
const routesMax = 256

// Routes remembers how each peer address was last reached: from which source address, and whether through HTTP_PROXY.
// All connections of a member share one Routes, so that only the first connection to a peer has to find a route that
// works. It is safe for concurrent use.
type Routes struct {
	ownHosts []string

	mu        sync.Mutex
	byAddress map[string]route
}

// NewRoutes returns the Routes of a member whose advertised peer URLs have these hosts.
func NewRoutes(ownHosts []string) *Routes {
	return &Routes{ownHosts: ownHosts, byAddress: map[string]route{}}
}

// route is how to connect to one address.
type route struct {
	// source is the source address of direct connections. The zero value leaves the choice to the kernel.
	source netip.Addr
	// connectedFrom is the source address that the last connection had.
	connectedFrom netip.Addr
	// http matters only for an http peer to which HTTP_PROXY applies.
	http httpRoute
}

func (r *Routes) get(address string) route {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byAddress[address]
}

func (r *Routes) setSource(address string, source netip.Addr) {
	r.update(address, func(known *route) { known.source = source })
}

func (r *Routes) setHTTP(address string, http httpRoute) {
	r.update(address, func(known *route) { known.http = http })
}

// replaceHTTP changes the route for address to the value to, but only if it still has the value from. Another request
// may have changed it meanwhile.
func (r *Routes) replaceHTTP(address string, from, to httpRoute) {
	r.update(address, func(known *route) {
		if known.http == from {
			known.http = to
		}
	})
}

func (r *Routes) update(address string, change func(*route)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known, found := r.byAddress[address]
	if !found && len(r.byAddress) >= routesMax {
		clear(r.byAddress)
	}
	change(&known)
	r.byAddress[address] = known
}
