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

// Member is an entry of the member list, or a bare endpoint if there is no list.
type Member struct {
	// ID and Cluster are hexadecimal, and empty for a bare endpoint.
	ID, Cluster string
	// Name is the ID of a member that has never started.
	Name     string
	Learner  bool
	PeerURLs []string
	// Endpoints are the addresses to try, in order. Another member may answer there, so callers compare the ID.
	Endpoints []string
	// Given says that the Endpoints are among --endpoints.
	Given bool
	// ClientURLs are the advertised addresses.
	ClientURLs []string
	// listed is the list in which Find has found the member.
	listed []*pb.Member
}

// NoEndpoint says why a member without endpoints cannot be asked. Early releases of etcd 3.5 do not store client URLs
// in the database, so a member that took over from one lists none for peers that have not restarted since.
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

// Bare returns the configured endpoints as members.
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

// Listed returns the member list that an open connection yields. Unlike Find, it waits for no dead endpoint.
func Listed(ctx context.Context, c *clientv3.Client) (members []Member, _ error) {
	r, err := pb.NewClusterClient(c.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{})
	for _, m := range r.GetMembers() {
		members = append(members, newMember(r.Header, m))
	}
	return members, err
}

// Leader asks over an open connection who leads.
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
	// A silent endpoint must leave the caller time for its request.
	ctx, cancel := context.WithTimeout(ctx, e.CommandTimeout()/2)
	defer cancel()
	if endpoint, found := Forwarded(ctx, e, list.Members)[s.Leader]; found {
		leader.Endpoints = []string{endpoint}
		leader.Given = true
	}
	return leader, nil
}
