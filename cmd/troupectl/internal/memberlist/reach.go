package memberlist

import (
	"context"
	"encoding/json"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// Connection is a client of one member. The caller closes it.
type Connection struct {
	*clientv3.Client
	Endpoint string
	// Initial is the member's status when the connection was made.
	Initial *pb.StatusResponse
}

// Maintenance returns a maintenance client whose calls use this connection. clientv3's own maintenance methods would
// dial a new connection.
func (c *Connection) Maintenance() pb.MaintenanceClient {
	return pb.NewMaintenanceClient(c.ActiveConnection())
}

// OtherMemberError means that a member's address leads to another member.
type OtherMemberError struct{ error }

// Reach connects to the first of m.Endpoints at which m, and not some other member, responds.
func (m Member) Reach(ctx context.Context, e *cli.Env) (c *Connection, err error) {
	err = fmt.Errorf("%s: %s", m.Name, NoEndpoint)
	for _, endpoint := range m.Endpoints {
		if c, err = m.reachAt(ctx, e, endpoint); err == nil {
			break
		}
	}
	return c, err
}

func (m Member) reachAt(ctx context.Context, e *cli.Env, endpoint string) (*Connection, error) {
	client, err := e.Member(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	c := &Connection{Client: client, Endpoint: endpoint}
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	c.Initial, err = c.Maintenance().Status(ctx, &pb.StatusRequest{})
	id, cluster := Hex(c.Initial.GetHeader().GetMemberId()), Hex(c.Initial.GetHeader().GetClusterId())
	if err == nil && m.ID != "" && (id != m.ID || cluster != m.Cluster) {
		err = fmt.Errorf("member %s of cluster %s answers there, not %s of cluster %s", id, cluster, m.ID, m.Cluster)
		err = OtherMemberError{err}
	}
	if err != nil {
		_ = client.Close()
		return nil, fmt.Errorf("%s: %w", cli.Text(endpoint), rpctypes.Error(err))
	}
	return c, nil
}

// Statuses asks all members for their status. The result is nil for each member that does not respond.
func Statuses(ctx context.Context, e *cli.Env, members []Member) []*pb.StatusResponse {
	statuses := make([]*pb.StatusResponse, len(members))
	cli.Each(members, func(i int, m Member) {
		if c, err := m.Reach(ctx, e); err == nil {
			statuses[i] = c.Initial
			_ = c.Close()
		}
	})
	return statuses
}

// DebugID returns the ID of the member that serves its debug pages at endpoint.
func DebugID(ctx context.Context, e *cli.Env, endpoint string) (string, error) {
	body, err := e.Get(ctx, endpoint, "/debug/actors?format=json")
	if err != nil {
		return "", err
	}
	var page struct{ Member struct{ ID string } }
	if err := json.Unmarshal(body, &page); err != nil || page.Member.ID == "" {
		return "", fmt.Errorf("%s: not a member", endpoint)
	}
	return page.Member.ID, nil
}
