package raftactor

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// placementState has the values that raft publishes for Client.Placement and Client.OthersMayHaveQuorum.
type placementState struct {
	placementResult atomic.Pointer[proto.Placement]
	elsewhere       atomic.Bool
}

// Placement returns this member's decision on whether another voter should lead. It returns the zero value unless this
// member is the leader.
func (c *Client) Placement() proto.Placement {
	if p := c.placement.placementResult.Load(); p != nil && c.Status().IsLeader() {
		return *p
	}
	return proto.Placement{}
}

// OthersMayHaveQuorum reports whether the other members may be able to form a quorum without this member. That is so if
// the other voters that are not known to be down are a majority of all voters. So on a voter it is always false if the
// cluster has fewer than three voters.
func (c *Client) OthersMayHaveQuorum() bool { return c.placement.elsewhere.Load() }

func (cfg *Config) placement() raftcore.PlacementConfig {
	return raftcore.PlacementConfig{TickInterval: cfg.TickInterval, Priority: cfg.LeaderPriority, Serving: cfg.Serving,
		Clients: cfg.Clients}
}

func newPlacementTransfers() *prometheus.CounterVec {
	transfers := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "troupe_raft_placement_transfers_total",
		Help: "Transfers of leadership that this member began, to a voter with more reach or a higher priority."},
		[]string{"reason"})
	transfers.WithLabelValues(string(proto.ReasonReach))
	transfers.WithLabelValues(string(proto.ReasonPriority))
	return transfers
}

func (a *raftActor) notePlacement(e raftcore.NotePlacement) {
	members := a.core.Members()
	missed := make([]string, len(e.Missed))
	for i, id := range e.Missed {
		missed[i] = members.NameOf(id)
	}
	if e.Blocker == proto.BlockerClients {
		a.log.Warn().Stringer("preferred", e.Preferred).Str("preferred-name", members.NameOf(e.Preferred)).
			Strs("not-reached", missed).Msg("another voter reaches more voters; keeping leadership while this member " +
			"has most of the client calls and the voters that it misses have no clients")
		return
	}
	a.client.metrics.placements.WithLabelValues(string(e.Reason)).Inc()
	line, why := a.log.Info, "another voter has a higher --leader-priority"
	if e.Reason == proto.ReasonReach {
		line, why = a.log.Warn, "another voter reaches more voters"
	}
	line().Str("reason", string(e.Reason)).Stringer("to", e.Preferred).Str("to-name", members.NameOf(e.Preferred)).
		Uint16("to-priority", e.Priority).Strs("not-reached", missed).Msg(why + "; handing leadership over")
}
