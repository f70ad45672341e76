package transport

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"troupe/proto"
	"troupe/proto/etcdversion"
)

const (
	pathPipeline = "/raft"
	pathStream   = "/raft/stream/"
	pathSnapshot = "/raft/snapshot"
	pathProbing  = "/raft/probing"

	headerFrom       = "X-Server-From"
	headerTo         = "X-Raft-To"
	headerVersion    = "X-Server-Version"
	headerMinVersion = "X-Min-Cluster-Version"
	headerCluster    = "X-Etcd-Cluster-ID"
	headerPeerURLs   = "X-PeerURLs"
	// headerTroupe marks the streams of a troupe member, and the responses of a troupe member that is still waiting for
	// its data. etcd ignores the header.
	headerTroupe = "X-Troupe"

	minClusterVersion = "3.0.0"
)

// Peers and installers match the texts of these errors, so the texts must not change.
var (
	errVersion       = errors.New("incompatible version")
	errCluster       = errors.New("cluster ID mismatch")
	errRecipient     = errors.New("to field mismatch")
	errUnknownSender = errors.New("error sender not found")
	errRemovedSender = errors.New("removed member")
	errRemoved       = errors.New("the member has been permanently removed from the cluster")
	// errForcedSender exists only in troupe. etcd reads only the HTTP status of that response, and not its text.
	errForcedSender = errors.New("removed member, by --force-new-cluster")
	errForcedOut    = fmt.Errorf("%w, by --force-new-cluster", errRemoved)
)

var (
	errStopped        = errors.New("peer transport stopped")
	errBusy           = errors.New("too many concurrent requests")
	errMisplacedSnap  = errors.New("MsgSnap is accepted only at " + pathSnapshot)
	errInvalidPath    = errors.New("invalid path")
	errInvalidSender  = errors.New("invalid from")
	errNoResponse     = errors.New("timeout awaiting response headers")
	errNoURL          = errors.New("member has no valid peer URL")
	errSnapshotLength = errors.New("database snapshot differs from its announced size")
)

// compatible reports whether the sender runs version 3.5 or later and does not require a later version than own.
func compatible(own etcdversion.Version, h http.Header) bool {
	required, ok := etcdversion.Parse(cmp.Or(h.Get(headerMinVersion), minClusterVersion))
	return ok && !own.Less(required) && !etcdversion.Of(h.Get(headerVersion)).Less(etcdversion.V35)
}

// parseID returns 0 for anything but a hexadecimal member id.
func parseID(text string) proto.MemberID {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0
	}
	return proto.MemberID(id)
}
