package peerapi

import (
	"time"

	"troupe/proto"
)

const (
	pathMembers    = "/members"
	pathPromote    = "/members/promote/"
	pathHashKV     = "/members/hashkv"
	pathRenew      = "/leases"
	pathTimeToLive = "/leases/internal"
	pathDowngrade  = "/downgrade/enabled"
	pathVersion    = "/version"

	headerClusterID = "X-Etcd-Cluster-ID"
	headerToken     = "Authorization"

	contentJSON     = "application/json"
	contentProtobuf = "application/protobuf"

	textLeaseNotFound = "lease not found"
)

const (
	// requestBytesMax bounds request bodies. It is etcd's limit on the lease paths.
	requestBytesMax = 64 << 10
	// responseBytesMax bounds responses that hold no list.
	responseBytesMax = 64 << 10
	// membersBytesMax bounds a member list.
	membersBytesMax = 16 << 20
	// keysBytesMax bounds a time-to-live response with keys. It is etcd's limit.
	keysBytesMax = 100 << 20
	// errorBytesMax is how much of an error response is kept.
	errorBytesMax = 1 << 10
	// keyListsMax bounds the time-to-live responses with keys that the handler builds and sends at a time.
	keyListsMax = 4
	// keyListTimeout is how long a caller may take to read a time-to-live response with keys.
	keyListTimeout = 30 * time.Second
)

// Versions is the body of /version.
type Versions struct {
	// Server is the etcd version that the member implements.
	Server string `json:"etcdserver"`
	// Cluster is "not_decided" on the wire until the cluster has a version.
	Cluster string `json:"etcdcluster"`
	// Storage is "unknown" on the wire until the database has a version.
	Storage string `json:"storage"`
	// Troupe is empty for an etcd member.
	Troupe string `json:"troupe,omitempty"`
}

// Hash is a member's hash of its keys up to a revision.
type Hash struct {
	Sum uint32
	// Revision is the last revision that the hash covers.
	Revision proto.Revision
	// Compacted is the compaction revision at which the hashed history starts.
	Compacted proto.Revision
	// Current is the member's revision at the time of the response.
	Current proto.Revision
}

// Lease is the leader's view of a lease. The zero value means that the lease does not exist.
type Lease struct {
	Found bool
	// Remaining and Granted are in seconds.
	Remaining, Granted int64
	Keys               [][]byte
}
