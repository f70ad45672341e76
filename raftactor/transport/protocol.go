package transport

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"

	"troupe/proto"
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
	// headerTroupe marks the streams of a troupe member. etcd ignores it.
	headerTroupe = "X-Troupe"

	minClusterVersion = "3.0.0"
)

// Peers and installers match these texts.
var (
	errVersion       = errors.New("incompatible version")
	errCluster       = errors.New("cluster ID mismatch")
	errRecipient     = errors.New("to field mismatch")
	errUnknownSender = errors.New("error sender not found")
	errRemovedSender = errors.New("removed member")
	errRemoved       = errors.New("the member has been permanently removed from the cluster")
)

var (
	errStopped        = errors.New("peer transport stopped")
	errBusy           = errors.New("too many concurrent requests")
	errMisplacedSnap  = errors.New("MsgSnap is accepted only at " + pathSnapshot)
	errInvalidPath    = errors.New("invalid path")
	errInvalidSender  = errors.New("invalid from")
	errNoURL          = errors.New("member has no valid peer URL")
	errSnapshotLength = errors.New("database snapshot differs from its announced size")
)

var versionPattern = regexp.MustCompile(`^(\d{1,6})\.(\d{1,6})\.\d{1,6}([-+][0-9A-Za-z.+-]+)?$`)

// version is the part of a semantic version that decides compatibility.
type version struct{ major, minor int }

func parseVersion(text string) (version, error) {
	parts := versionPattern.FindStringSubmatch(text)
	if parts == nil {
		return version{}, fmt.Errorf("version %.40q is not major.minor.patch", text)
	}
	major, errMajor := strconv.Atoi(parts[1])
	minor, errMinor := strconv.Atoi(parts[2])
	return version{major, minor}, errors.Join(errMajor, errMinor)
}

// accepts reports whether the sender runs version 3 or later and does not require a later version than v.
func (v version) accepts(h http.Header) bool {
	server, errServer := parseVersion(h.Get(headerVersion))
	required, errRequired := parseVersion(cmp.Or(h.Get(headerMinVersion), minClusterVersion))
	return errServer == nil && errRequired == nil && server.major >= 3 &&
		cmp.Or(cmp.Compare(required.major, v.major), cmp.Compare(required.minor, v.minor)) <= 0
}

// parseID returns 0 for anything but a hexadecimal member id.
func parseID(text string) proto.MemberID {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0
	}
	return proto.MemberID(id)
}
