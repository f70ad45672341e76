package peerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"troupe/proto"
	"troupe/proto/backuphealth"
)

// pathStatus is troupe's own route. etcd never calls it and answers it with 404.
const pathStatus = "/troupe/status"

// Status is what a member reports about itself. Zero values mean unknown.
type Status struct {
	ID       proto.MemberID `json:"id"`
	Versions Versions       `json:"versions"`
	// Leads and Follows are both false if the member knows no leader.
	Leads       bool              `json:"leads"`
	Follows     bool              `json:"follows"`
	LearnerRole proto.LearnerRole `json:"learnerRole"`
	Term        proto.Term        `json:"term"`
	Commit      proto.Index       `json:"commit"`
	Applied     proto.Index       `json:"applied"`
	DBSize      int64             `json:"dbSize"`
	DBSizeInUse int64             `json:"dbSizeInUse"`
	// Quota is negative if there is none.
	Quota int64 `json:"quota"`
	// DiskFull says that the member refuses writes because the disk of its WAL or database is full.
	DiskFull bool `json:"diskFull,omitempty"`
	// DiskStalled says that the disk of its WAL has not answered for the request timeout.
	DiskStalled bool `json:"diskStalled,omitempty"`
	// Confirmed says that it has a leader, whom a majority has confirmed within the last few seconds.
	Confirmed bool `json:"confirmed,omitempty"`
	// Behind says that the member cannot keep up with the cluster, and sends its clients away.
	Behind bool `json:"behind,omitempty"`
	// Damaged says that the member cannot use its database. It only votes, and exits once the others can do without it.
	Damaged bool `json:"damaged,omitempty"`
	// Stopping says that the member is about to exit.
	Stopping bool `json:"stopping,omitempty"`
	// Links says for each peer whether the raft transport is connected to it.
	Links map[proto.MemberID]bool `json:"links"`
	// Unresolved lists the peers for whose host names the member finds no address.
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

// Status returns the status of the given member, or an error if another one answers at that URL. A peer without the
// route, such as etcd, reveals only its cluster and versions: the result then has no ID. See StatusFromMetrics.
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

// versionInCluster asks for the member list first, because the response to /version has no cluster ID.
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
