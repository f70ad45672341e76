package gateway

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"troupe/gateway/conn"
	"troupe/gateway/internal/telemetry"
	"troupe/proto"
)

// leasesNotedMax bounds the leases that a connection is remembered to have renewed, for the debug page.
const leasesNotedMax = 128

// ClientInfo is what one connection of a client is doing, for the debug page.
type ClientInfo struct {
	// ID numbers the connections of this process in the order in which they were accepted, from 1.
	ID uint64
	// Remote is the client's address.
	Remote string
	// Since is when the connection was accepted.
	Since time.Time
	// Protocol is "grpc", "json" for HTTP that has used the JSON gateway, or "http".
	Protocol string
	// Calls are all that are open, Streams those of them that last: watches, lease renewals, snapshots.
	Calls, Streams int
	// BytesInFlight are the bytes of large answers that exist and that the client has not taken.
	BytesInFlight int64
	// Leases are some of the leases that the client has renewed on this connection, in order, at most leasesNotedMax.
	Leases []proto.LeaseID
}

// Clients lists the connections that have shown that they are clients', those first that hold or do most, at most max.
func (s *Server) Clients(max int) []ClientInfo {
	conns := s.conns.list()
	infos := make([]ClientInfo, 0, len(conns))
	byID, weights, now := map[uint64]*connection{}, map[uint64]int64{}, telemetry.Now()
	for _, c := range conns {
		if c.protocol() == "" {
			continue // half open, or another member's
		}
		byID[c.ID], weights[c.ID] = c, c.usage.Weight(now)
		infos = append(infos, ClientInfo{ID: c.ID, Remote: c.RemoteAddr().String(), Since: c.Since,
			Protocol: c.protocol(), Calls: int(c.Calls()), Streams: int(c.Streams()), BytesInFlight: c.Session.Unsent()})
	}
	slices.SortFunc(infos, func(a, b ClientInfo) int {
		return cmp.Or(cmp.Compare(b.BytesInFlight, a.BytesInFlight), cmp.Compare(weights[b.ID], weights[a.ID]),
			cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.ID, b.ID))
	})
	infos = infos[:min(max, len(infos))]
	for i := range infos {
		infos[i].Leases = byID[infos[i].ID].notedLeases()
	}
	return infos
}

// noteLease remembers that a client renews a lease. It costs a lookup and a lock that nobody else wants.
func noteLease(ctx context.Context, id proto.LeaseID) {
	if conn := connectionOf(ctx); conn != nil {
		conn.noteLease(id)
	}
}

// connectionOf gives the connection on which a call came, nil if it is none of ours.
func connectionOf(ctx context.Context) *connection {
	if c := conn.Of(ctx); c != nil {
		return c.Session.(*connection)
	}
	return nil
}

func (c *connection) noteLease(id proto.LeaseID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.leases[id]; known {
		return
	}
	if c.leases == nil || len(c.leases) >= leasesNotedMax {
		c.leases = make(map[proto.LeaseID]struct{}) // begin again: the renewals that follow fill it with what is current
	}
	c.leases[id] = struct{}{}
}

func (c *connection) notedLeases() []proto.LeaseID {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := slices.AppendSeq([]proto.LeaseID{}, maps.Keys(c.leases))
	slices.Sort(ids)
	return ids
}

// protocol is what the connection speaks, as far as it is known.
func (c *connection) protocol() string {
	g := c.Kind()
	switch {
	case g == nil:
		return ""
	case g.Name == "grpc_connection":
		return "grpc"
	case g.Name == "json_connection":
		return "json"
	}
	return "http"
}
