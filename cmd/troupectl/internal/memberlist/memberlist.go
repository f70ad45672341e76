// Package memberlist finds the members of a cluster from any of its endpoints, without needing a quorum.
package memberlist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/status"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/urltext"
)

// Member is an entry of the cluster's member list. If there is no list, a Member stands for a bare endpoint, of which
// only the address is known.
type Member struct {
	// ID and Cluster are hexadecimal, and empty for a bare endpoint.
	ID, Cluster string
	// Name is the member's name. For a member that has never started it is the ID, and for a bare endpoint the address.
	Name     string
	Learner  bool
	PeerURLs []string
	// Endpoints are the addresses at which to try the member, in order. Another member may respond at such an address, so
	// callers must compare the ID in the response.
	Endpoints []string
	// Given is true if Endpoints come from --endpoints, and not only from the member's advertised URLs.
	Given bool
	// ClientURLs are the advertised addresses.
	ClientURLs []string
	// listed is the whole member list in which Find has found this member.
	listed []*pb.Member
}

// NoEndpoint is the message for a member that cannot be asked because it has no endpoints. That can also happen to a
// running member. Early releases of etcd 3.5 do not store client URLs in the database. A member that has taken over
// such a database lists no client URLs for the peers that have not restarted since.
const NoEndpoint = "it has never started, or the member list lacks its client URLs"

// Hex formats a member ID.
func Hex(id uint64) string { return strconv.FormatUint(id, 16) }

// Reason returns the text of an error without gRPC's prefix.
func Reason(err error) string {
	if found, ok := errors.AsType[*cli.Finding](err); ok {
		return found.Cause()
	}
	return status.Convert(err).Message()
}

// Bare returns one Member for each distinct address in --endpoints, for use when there is no member list.
func Bare(e *cli.Env) (members []Member) {
	for _, endpoint := range slices.Compact(slices.Sorted(slices.Values(e.Endpoints()))) {
		members = append(members, Member{Name: endpoint, Endpoints: []string{endpoint}})
	}
	return members
}

// Find asks all endpoints and returns the member list with the highest raft term, sorted by name.
func Find(ctx context.Context, e *cli.Env, endpoints []string) ([]Member, error) {
	lists, failures := make([]*pb.MemberListResponse, len(endpoints)), make([]string, len(endpoints))
	responses := make([]response, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint string) {
		var err error
		responses[i], err = ask(ctx, e, endpoint)
		lists[i] = responses[i].list
		if err != nil {
			failures[i] = endpoint + ": " + strings.TrimPrefix(Reason(err), endpoint+": ")
		}
	})
	var newest *pb.MemberListResponse
	headers := make([]*pb.ResponseHeader, len(lists))
	for i, l := range lists {
		headers[i] = l.GetHeader()
		if headers[i] != nil && (newest == nil || l.Header.RaftTerm > newest.Header.RaftTerm) {
			newest = l
		}
	}
	if err := cli.CompareClusters(endpoints, headers); err != nil {
		return nil, err
	}
	if newest == nil {
		return nil, fmt.Errorf("cannot list the members: %s", strings.Join(failures, "; "))
	}
	var members []Member
	for _, m := range newest.Members {
		entry := newMember(newest.Header, m)
		entry.listed = newest.Members
		entry.preferGiven(responses)
		members = append(members, entry)
	}
	slices.SortStableFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members, nil
}

func inDialOrder(clientURLs []string) []string {
	urls := slices.Sorted(slices.Values(urltext.PlainAll(clientURLs)))
	slices.Reverse(urls) // https before http
	return urls
}

func newMember(header *pb.ResponseHeader, m *pb.Member) Member {
	urls := inDialOrder(m.ClientURLs)
	return Member{ID: Hex(m.ID), Name: cmp.Or(m.Name, Hex(m.ID)), Learner: m.IsLearner,
		Cluster: Hex(header.GetClusterId()), PeerURLs: urltext.PlainAll(m.PeerURLs), Endpoints: urls,
		ClientURLs: urltext.PlainAll(m.ClientURLs)}
}

// Listed reads the member list over an open connection. Unlike Find, it never waits for an endpoint that is down.
func Listed(ctx context.Context, c *clientv3.Client) (members []Member, _ error) {
	r, err := pb.NewClusterClient(c.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{})
	for _, m := range r.GetMembers() {
		members = append(members, newMember(r.Header, m))
	}
	return members, err
}

// Leader returns the member that is the leader, according to the member behind the open connection c.
func Leader(ctx context.Context, e *cli.Env, c *clientv3.Client) (Member, error) {
	s, err := pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return Member{}, err
	}
	list, err := pb.NewClusterClient(c.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{})
	if err != nil {
		return Member{}, err
	}
	i := slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.ID == s.Leader })
	if i < 0 {
		return Member{}, errors.New("the members are electing a leader; try again")
	}
	leader := newMember(list.Header, list.Members[i])
	// Use only half of the timeout, so that an unresponsive endpoint leaves the caller time for its own request.
	ctx, cancel := context.WithTimeout(ctx, e.CommandTimeout()/2)
	defer cancel()
	if endpoint, found := Forwarded(ctx, e, list.Members)[s.Leader]; found {
		leader.Endpoints = []string{endpoint}
		leader.Given = true
	}
	return leader, nil
}
