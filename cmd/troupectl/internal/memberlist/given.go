package memberlist

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/urltext"
)

// IDs are derived from flags, so they do not tell two clusters apart. A server behind a forwarded port may advertise
// localhost:2379, where an unrelated server with the same IDs listens on this machine. So a member that answers at one
// of --endpoints is asked only there, even after that address has failed.
//
// A load balancer is the exception, because its next connection leads to another member. So is a DNS name with the
// addresses of several members.

// balancerProbes is the number of further connections that must lead to the same member. A balancer that chooses at
// random among three members passes once in 6,561 times.
const balancerProbes = 8

// lookupStagger is the longest wait between two probes of a host name. Go merges concurrent lookups of a name, so
// probes that begin together all reach the same one of its addresses. The wait is limited, because a probe that has
// reached a silent member would hold up the others.
const lookupStagger = 100 * time.Millisecond

// response is what an endpoint has said.
type response struct {
	endpoint string
	// header is nil if nobody answered. list is also nil for a learner.
	header *pb.ResponseHeader
	list   *pb.MemberListResponse
	// given says that the endpoint is one of --endpoints, and leads to one member only.
	given bool
}

func ask(ctx context.Context, e *cli.Env, endpoint string) (response, error) {
	a := response{endpoint: endpoint}
	client, err := e.Member(ctx, endpoint)
	if err != nil {
		return a, err
	}
	defer client.Close()
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	a.list, err = pb.NewClusterClient(client.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{})
	a.header = a.list.GetHeader()
	if cli.RefusedByLearner(err) {
		a.header = redial(ctx, client, endpoint)
	}
	if a.header != nil && slices.Contains(e.Endpoints(), endpoint) {
		listed := a.list.GetMembers()
		a.given = len(listed) == 1 || advertisers(listed, endpoint) == 1 || !a.balances(ctx, client, staggerFor(e, endpoint))
	}
	return a, err
}

// balances reports whether other members answer at the endpoint too. Each probe begins when the one before has ended,
// or after stagger.
func (a response) balances(ctx context.Context, client *clientv3.Client, stagger time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var differs atomic.Bool
	var probes sync.WaitGroup
	for i := 0; i < balancerProbes && ctx.Err() == nil; i++ {
		ended := make(chan struct{})
		probes.Go(func() {
			defer close(ended)
			if header := redial(ctx, client, a.endpoint); header != nil && header.MemberId != a.header.MemberId {
				differs.Store(true)
				cancel()
			}
		})
		select {
		case <-ended:
		case <-time.After(stagger):
		}
	}
	probes.Wait()
	return differs.Load()
}

// staggerFor returns 0 for an endpoint that needs no name server, so that its probes take the time of one.
func staggerFor(e *cli.Env, endpoint string) time.Duration {
	host := e.Host(endpoint)
	if host == "" || host == "localhost" || net.ParseIP(host) != nil {
		return 0
	}
	return lookupStagger
}

// redial returns who answers on a new connection, or nil. It reuses the client's login.
func redial(ctx context.Context, client *clientv3.Client, endpoint string) *pb.ResponseHeader {
	connection, err := client.Dial(endpoint)
	if err != nil {
		return nil
	}
	defer connection.Close()
	status, err := pb.NewMaintenanceClient(connection).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return nil
	}
	return status.Header
}

// sameAddress ignores the scheme, which --endpoints may leave out, and takes localhost for 127.0.0.1.
func sameAddress(a, b string) bool {
	plain := func(address string) string {
		address = strings.TrimPrefix(strings.TrimPrefix(address, "http://"), "https://")
		address = urltext.Plain(strings.TrimSuffix(address, "/"))
		if port, local := strings.CutPrefix(address, "localhost:"); local {
			return "127.0.0.1:" + port
		}
		return address
	}
	return plain(a) == plain(b)
}

// Distinct returns the addresses without the other spellings of an earlier one.
func Distinct(addresses []string) (distinct []string) {
	for _, address := range addresses {
		if !slices.ContainsFunc(distinct, func(earlier string) bool { return sameAddress(earlier, address) }) {
			distinct = append(distinct, address)
		}
	}
	return distinct
}

// advertisers counts the members that have the endpoint among their client URLs.
func advertisers(members []*pb.Member, endpoint string) (n int) {
	for _, m := range members {
		if slices.ContainsFunc(m.ClientURLs, func(url string) bool { return sameAddress(url, endpoint) }) {
			n++
		}
	}
	return n
}

// preferGiven replaces the advertised addresses with the given ones at which the member has answered. An address that
// is both keeps its advertised spelling, which commands print.
func (m *Member) preferGiven(responses []response) {
	own := slices.DeleteFunc(slices.Clone(responses), func(a response) bool {
		return Hex(a.header.GetMemberId()) != m.ID || Hex(a.header.GetClusterId()) != m.Cluster
	})
	m.Given = slices.ContainsFunc(own, func(a response) bool { return a.given })
	if m.Given {
		own = slices.DeleteFunc(own, func(a response) bool { return !a.given })
		m.Endpoints = slices.DeleteFunc(slices.Clone(m.Endpoints), func(url string) bool {
			return !slices.ContainsFunc(own, func(a response) bool { return sameAddress(url, a.endpoint) })
		})
	}
	for _, a := range own {
		if !slices.Contains(m.Endpoints, a.endpoint) {
			m.Endpoints = append(m.Endpoints, a.endpoint)
		}
	}
}

// Printed returns the address by which a report names a member. Scripts pass it on to other machines, so it is one of
// the advertised URLs that lead them to this member alone: the dialled one, or else the first. A balancer's URL or
// localhost is no such URL. Without any, and in errors and suggested commands, it is the dialled address.
func Printed(members []*pb.Member, advertised []string, dialled string) string {
	own := slices.DeleteFunc(slices.Clone(advertised), func(address string) bool {
		u, err := urltext.Parse(address)
		return err != nil || u.Scheme != "http" && u.Scheme != "https" || slices.Contains(localHosts, u.Hostname()) ||
			advertisers(members, address) > 1
	})
	if len(own) == 0 || slices.ContainsFunc(own, func(address string) bool { return sameAddress(address, dialled) }) {
		return dialled
	}
	return own[0]
}

// localHosts are the hosts that every machine takes for itself. An address such as 127.0.0.2 is a deliberate choice,
// by which several members share one machine.
var localHosts = []string{"", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::"}

// Printed returns the address by which a report names the member, after it was dialled at one of its Endpoints.
func (m Member) Printed(dialled string) string {
	if !m.Given {
		return dialled
	}
	return Printed(m.listed, inDialOrder(m.ClientURLs), dialled)
}

// KeepGiven carries the member's given addresses over to a newer list, for which they may not have answered. It does
// not if another member answers there now, as when a virtual IP address has moved.
func (m Member) KeepGiven(newer []Member) {
	tookOver := func(other Member) bool {
		return slices.ContainsFunc(other.Endpoints, func(url string) bool { return slices.Contains(m.Endpoints, url) })
	}
	if !m.Given || slices.ContainsFunc(newer, func(other Member) bool { return other.ID != m.ID && tookOver(other) }) {
		return
	}
	if i := slices.IndexFunc(newer, func(other Member) bool { return other.ID == m.ID && !other.Given }); i >= 0 {
		newer[i].Endpoints = m.Endpoints
		newer[i].Given = true
	}
}

// Forwarded returns those of --endpoints that lead to a member and are not its first client URL, by the member's ID.
func Forwarded(ctx context.Context, e *cli.Env, members []*pb.Member) map[uint64]string {
	endpoints := slices.DeleteFunc(e.Endpoints(), func(endpoint string) bool {
		return slices.ContainsFunc(members, func(m *pb.Member) bool {
			return len(m.ClientURLs) > 0 && sameAddress(m.ClientURLs[0], endpoint)
		})
	})
	responses := make([]response, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint string) {
		responses[i], _ = ask(ctx, e, endpoint) // an endpoint that fails leads to no member
	})
	forwarded := map[uint64]string{}
	for _, a := range slices.Backward(responses) {
		if a.given {
			forwarded[a.header.MemberId] = a.endpoint
		}
	}
	return forwarded
}
