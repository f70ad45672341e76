package callers

import (
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	methodLock     = "/v3lockpb.Lock/Lock"
	methodUnlock   = "/v3lockpb.Lock/Unlock"
	methodCampaign = "/v3electionpb.Election/Campaign"
	methodProclaim = "/v3electionpb.Election/Proclaim"
	methodLeader   = "/v3electionpb.Election/Leader"
	methodObserve  = "/v3electionpb.Election/Observe"
	methodResign   = "/v3electionpb.Election/Resign"
)

// routes are the JSON paths of the methods.
var routes = map[string]string{
	pb.KV_Range_FullMethodName:              "/v3/kv/range",
	pb.KV_Put_FullMethodName:                "/v3/kv/put",
	pb.KV_DeleteRange_FullMethodName:        "/v3/kv/deleterange",
	pb.KV_Txn_FullMethodName:                "/v3/kv/txn",
	pb.Watch_Watch_FullMethodName:           "/v3/watch",
	pb.Lease_LeaseGrant_FullMethodName:      "/v3/lease/grant",
	pb.Lease_LeaseRevoke_FullMethodName:     "/v3/lease/revoke",
	pb.Lease_LeaseKeepAlive_FullMethodName:  "/v3/lease/keepalive",
	pb.Lease_LeaseTimeToLive_FullMethodName: "/v3/lease/timetolive",
	methodLock:                              "/v3/lock/lock",
	methodUnlock:                            "/v3/lock/unlock",
	methodCampaign:                          "/v3/election/campaign",
	methodProclaim:                          "/v3/election/proclaim",
	methodLeader:                            "/v3/election/leader",
	methodObserve:                           "/v3/election/observe",
	methodResign:                            "/v3/election/resign",
}

// isFinal reports whether a repeated call would get the same error.
func isFinal(err error) bool {
	return slices.ContainsFunc([]string{"lease not found", "session is expired", "election: not leader"},
		func(text string) bool { return strings.HasSuffix(err.Error(), text) })
}
