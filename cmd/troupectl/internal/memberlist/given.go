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

// This file decides at which address a member is asked. A "given" address is one of --endpoints that always leads to
// the same member. If a member responds at a given address, it is asked only there and never at its advertised URLs,
// even after the given address has failed.
//
// Suppose that the user reaches m1 through a forwarded port, and that m1 advertises localhost:2379. An unrelated server
// may listen at that address on the user's machine. Cluster and member IDs are derived from flags, so that server may
// even have the same IDs as m1, and would be mistaken for m1.
//
// The address of a load balancer does not count as given, because the next connection to it leads to another member.
// The same holds for a DNS name that has the addresses of several members.

// balancerProbes is how many further connections to an endpoint must lead to the same member, to show that the endpoint
// is not a load balancer. A balancer that chooses at random among three members passes this test once in 6,561 times.
const balancerProbes = 8

// lookupStagger is the longest wait between the starts of two probes of a host name. The probes must not start
// together, because Go merges concurrent lookups of a name, so they would all reach the same one of its addresses. But
// a probe does not wait longer than this for the previous probe, which may have reached an unresponsive member.
const lookupStagger = 100 * time.Millisecond

// response is the result of asking one endpoint for the member list.
type response struct {
	endpoint string
	// header is nil if no member has responded. list is nil in that case too, and also if the member is a learner.
	header *pb.ResponseHeader
	list   *pb.MemberListResponse
	// given is true if the endpoint is one of --endpoints, and always leads to the same member.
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

// balances reports whether the endpoint also leads to other members than the one that sent the response a. It opens up
// to balancerProbes new connections. Each probe begins when the previous probe has ended, or at the latest after
// stagger.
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

// staggerFor returns the longest wait between two probes of endpoint. That is 0 if the endpoint needs no DNS lookup, so
// that all its probes run concurrently.
func staggerFor(e *cli.Env, endpoint string) time.Duration {
	host := e.Host(endpoint)
	if host == "" || host == "localhost" || net.ParseIP(host) != nil {
		return 0
	}
	return lookupStagger
}

// redial opens a new connection to endpoint, and returns the response header of the member that it reaches, or nil. It
// reuses the client's login.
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

// sameAddress reports whether a and b are spellings of the same address. It ignores the scheme, which --endpoints may
// leave out, and treats localhost as 127.0.0.1.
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

// Distinct returns the addresses, without those that are only another spelling of an earlier address.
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

// preferGiven sets m.Endpoints and m.Given from the responses of the endpoints. If the member has responded at
// addresses from --endpoints that lead only to this member, those replace its advertised URLs. An address that is also
// advertised keeps its advertised spelling, which commands print.
//
// If there is no such address, the other addresses at which the member has responded are appended to its advertised
// URLs.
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

// Printed returns the address that a report shows for a member which was reached at the address dialled.
//
// Scripts pass that address on to other machines, so Printed prefers an advertised URL that leads from any machine to
// this member alone. That excludes Unix sockets, localhost, and a URL that several members advertise, such as a load
// balancer's. If dialled is one of the remaining URLs, or if none remains, Printed returns dialled. Otherwise it
// returns the first remaining URL.
//
// Errors and suggested commands do not use Printed, and always show the dialled address.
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

// localHosts are the hosts that mean the local machine on every machine. An address such as 127.0.0.2 is not in the
// list, because it is a deliberate choice that lets several members share one machine.
var localHosts = []string{"", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::"}

// Printed returns the address that a report shows for the member, after it was reached at dialled, one of its
// Endpoints.
func (m Member) Printed(dialled string) string {
	if !m.Given {
		return dialled
	}
	return Printed(m.listed, inDialOrder(m.ClientURLs), dialled)
}

// KeepGiven copies the member's addresses from --endpoints to its entry in a newer member list. Those addresses may
// have been down when the newer list was read, and the entry then has only the advertised URLs. KeepGiven changes
// nothing if another member has one of the addresses by now, for example because a virtual IP address has moved.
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

// Forwarded returns the addresses in --endpoints that always lead to one member, but differ from every member's first
// client URL, as a forwarded port does. The result is keyed by member ID.
func Forwarded(ctx context.Context, e *cli.Env, members []*pb.Member) map[uint64]string {
	endpoints := slices.DeleteFunc(e.Endpoints(), func(endpoint string) bool {
		return slices.ContainsFunc(members, func(m *pb.Member) bool {
			return len(m.ClientURLs) > 0 && sameAddress(m.ClientURLs[0], endpoint)
		})
	})
	responses := make([]response, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint string) {
		responses[i], _ = ask(ctx, e, endpoint) // an endpoint that fails is left out of the result
	})
	forwarded := map[uint64]string{}
	for _, a := range slices.Backward(responses) {
		if a.given {
			forwarded[a.header.MemberId] = a.endpoint
		}
	}
	return forwarded
}
