package peerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"troupe/proto"
	"troupe/proto/backuphealth"
)

// pathStatus exists only in troupe. etcd never calls it, and responds to it with 404.
const pathStatus = "/troupe/status"

// Status is what a member reports about itself. Zero values mean unknown.
type Status struct {
	ID       proto.MemberID `json:"id"`
	Versions Versions       `json:"versions"`
	// Leads and Follows are both false if the member has no leader.
	Leads       bool              `json:"leads"`
	Follows     bool              `json:"follows"`
	LearnerRole proto.LearnerRole `json:"learnerRole"`
	Term        proto.Term        `json:"term"`
	Commit      proto.Index       `json:"commit"`
	Applied     proto.Index       `json:"applied"`
	DBSize      int64             `json:"dbSize"`
	DBSizeInUse int64             `json:"dbSizeInUse"`
	// Quota is negative if the database has no quota.
	Quota int64 `json:"quota"`
	// DiskFull means that the member rejects writes because the disk of its WAL or database is full.
	DiskFull bool `json:"diskFull,omitempty"`
	// DiskStalled means that the disk of the member's WAL has completed no write for the request timeout.
	DiskStalled bool `json:"diskStalled,omitempty"`
	// Confirmed means that the member has a leader, and that a majority has confirmed this leader within the last few
	// seconds.
	Confirmed bool `json:"confirmed,omitempty"`
	// Behind means that the member cannot keep up with the cluster, and sends its clients to other members.
	Behind bool `json:"behind,omitempty"`
	// Damaged means that the member cannot use its database. The member only votes, and exits once the other members can
	// do without it.
	Damaged bool `json:"damaged,omitempty"`
	// Stopping means that the member is about to exit.
	Stopping bool `json:"stopping,omitempty"`
	// Links records for each peer whether the member's raft transport is connected to that peer.
	Links map[proto.MemberID]bool `json:"links"`
	// Unresolved lists the peers whose host names the member cannot resolve.
	Unresolved []proto.MemberID `json:"unresolved,omitempty"`
	// LeaderPriority is --leader-priority, and nil for a member that has no such flag.
	LeaderPriority *int `json:"leaderPriority,omitempty"`
	// Placement is nil unless the member leads.
	Placement *proto.Placement `json:"placement,omitempty"`
	// Backup is nil unless the member has --backup-url.
	Backup *backuphealth.Report `json:"archive,omitempty"`
}

// Reporter reports the local member's status.
type Reporter interface {
	// Status must not wait for a quorum or a disk.
	Status() Status
}

// Status returns the status of the member id, or an error if another member responds at that URL. From a peer that
// lacks the route, such as etcd, only the cluster ID can be checked and the versions read. The result's ID is then 0.
// See StatusFromMetrics.
func (c *Client) Status(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (
	Status, error) {
	var s Status
	header, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathStatus,
		decode: func(body []byte) error { return json.Unmarshal(body, &s) }})
	switch {
	case noRoute(err):
		s.Versions, err = c.versionInCluster(ctx, peerURL, cluster)
		return s, err
	case err != nil:
		return Status{}, err
	case s.ID != id || header.Get(headerClusterID) != cluster.String():
		return Status{}, fmt.Errorf("%s is not member %v of cluster %v", peerURL, id, cluster)
	}
	return s, nil
}

// versionInCluster returns the peer's versions, after checking that the peer belongs to cluster. It requests the
// member list for that check, because the response to /version has no cluster ID.
func (c *Client) versionInCluster(ctx context.Context, peerURL string, cluster proto.ClusterID) (Versions, error) {
	header, err := c.do(ctx, peerURL, call{method: http.MethodGet, path: pathMembers, limit: metricsBytesMax,
		decode: func([]byte) error { return nil }})
	if err != nil {
		return Versions{}, err
	}
	if header.Get(headerClusterID) != cluster.String() {
		return Versions{}, fmt.Errorf("%s is not a member of cluster %v", peerURL, cluster)
	}
	return c.Version(ctx, peerURL)
}
