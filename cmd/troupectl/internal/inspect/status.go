// Package inspect implements the commands status, keyspace and clients, which describe members and need no quorum.
package inspect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto"
	"troupe/proto/bytesize"
)

// memberStatus extends the JSON of "etcdctl endpoint status", which has Endpoint and Status.
type memberStatus struct {
	Endpoint string
	Status   *pb.StatusResponse `json:",omitempty"`
	Name     string             `json:",omitempty"`
	ID       string             `json:",omitempty"`
	Role     string             `json:",omitempty"`
	Quorum   bool
	Error    string `json:",omitempty"`
	// Release is "troupe" or "etcd" with its version, if the endpoint serves /version.
	Release string `json:",omitempty"`

	members []*pb.Member
}

// Status returns the status command.
func Status(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Show each endpoint's role, revision, size and alarms",
		Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
	}
	chosen := clusterFlag(e, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		endpoints, printed, err := chosen(cmd.Context())
		if err != nil {
			return err
		}
		members := make([]memberStatus, len(endpoints))
		headers := make([]*pb.ResponseHeader, len(endpoints))
		failed := forEach(endpoints, func(i int) error {
			members[i].Endpoint = printed[i]
			err := members[i].fetch(cmd.Context(), e, endpoints[i])
			if err != nil {
				members[i].Error = err.Error()
			}
			headers[i] = members[i].Status.GetHeader()
			return err
		})
		nameMembers(members)
		split := cli.CompareClusters(endpoints, headers)
		return errors.Join(cli.Print(e, members, func(w io.Writer) { printStatus(w, members, split != nil) }), failed, split)
	}
	return cmd
}

func (m *memberStatus) fetch(ctx context.Context, e *cli.Env, endpoint string) error {
	client, err := memberlist.Member{Endpoints: []string{endpoint}}.Reach(ctx, e)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	id := client.Initial.Header.GetMemberId()
	m.Status, m.ID = client.Initial, memberlist.Hex(id)
	switch {
	case m.Status.IsLearner:
		m.Role = "learner"
	case m.Status.Leader == id:
		m.Role = "leader"
	default:
		m.Role = "follower"
	}
	// Probe for a quorum too, because a partitioned member can go on reporting a leader that it has lost.
	m.Quorum = m.Status.Leader != 0 && !cli.DiskStalled(m.Status) && !e.Probe(ctx, endpoint).NoQuorum
	if !m.Status.IsLearner { // a learner rejects MemberList, so nameMembers uses the other members' lists
		if list, err := client.MemberList(ctx, clientv3.WithSerializable()); err == nil {
			m.members = list.Members
		}
	}
	m.Release = Release(ctx, e, endpoint)
	return nil
}

// Release returns "troupe" or "etcd" with its version. It reads the page /version, because the Status call does not
// tell the two programs apart. It returns "" if the endpoint does not serve that page.
func Release(ctx context.Context, e *cli.Env, endpoint string) string {
	var versions struct{ EtcdServer, Troupe string }
	body, err := e.Get(ctx, endpoint, "/version")
	switch {
	case err != nil || json.Unmarshal(body, &versions) != nil || versions.EtcdServer == "":
		return ""
	case versions.Troupe != "":
		return "troupe " + versions.Troupe
	}
	return "etcd " + versions.EtcdServer
}

// nameMembers fills in each member's name and ID from the member lists that any endpoint has returned. That way
// learners and members that are down get a name too.
func nameMembers(members []memberStatus) {
	for _, source := range members {
		for _, listed := range source.members {
			id := memberlist.Hex(listed.ID)
			for i, m := range members {
				advertised := func(u string) bool { return u == m.Endpoint || strings.HasSuffix(u, "://"+m.Endpoint) }
				if listed.Name != "" && (m.ID == id || m.ID == "" && slices.ContainsFunc(listed.ClientURLs, advertised)) {
					members[i].ID, members[i].Name = id, listed.Name
				}
			}
		}
	}
}

// printStatus prints the table of members. If split is true, the endpoints belong to several clusters, and each row
// also names the member's cluster.
func printStatus(w io.Writer, members []memberStatus, split bool) {
	if !slices.ContainsFunc(members, func(m memberStatus) bool { return m.Status != nil }) {
		return
	}
	rows := [][]string{{"NAME", "ROLE", "ENDPOINT", "ID", "VERSION", "TERM", "REVISION", "SIZE", "IN USE", "STATE"}}
	for _, m := range members {
		row := []string{cmp.Or(m.Name, "-"), cmp.Or(m.Role, "-"), m.Endpoint, cmp.Or(m.ID, "-")}
		if s := m.Status; s == nil {
			row = append(row, "-", "-", "-", "-", "-", "unavailable")
		} else {
			row = append(row, cmp.Or(m.Release, s.Version), fmt.Sprint(s.RaftTerm), fmt.Sprint(s.Header.GetRevision()),
				bytesize.Format(s.DbSize), bytesize.Format(s.DbSizeInUse), m.state(split))
		}
		rows = append(rows, row)
	}
	cli.Table(w, rows)
}

func (m *memberStatus) state(split bool) string {
	var problems []string
	if split {
		problems = append(problems, fmt.Sprintf("in cluster %x", m.Status.Header.GetClusterId()))
	}
	if !m.Quorum && !cli.DiskStalled(m.Status) {
		problems = append(problems, "no quorum")
	}
	for _, problem := range m.Status.Errors {
		if _, alarm, ok := strings.Cut(problem, "alarm:"); ok {
			problem = "alarm " + strings.TrimSpace(alarm)
		} else if problem == proto.DiskStalledText {
			problem = "disk stalled"
		}
		if problem != rpctypes.ErrNoLeader.Error() && !slices.Contains(problems, problem) {
			problems = append(problems, problem)
		}
	}
	return cmp.Or(strings.Join(problems, ", "), "ok")
}
