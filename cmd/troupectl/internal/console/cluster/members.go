package cluster

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/inspect"
	"troupe/cmd/troupectl/internal/memberlist"
)

const (
	// surveyAge is how long the members' states are reused, so that many tabs cost no more than one.
	surveyAge = time.Second
	// listAge is how long the member list is reused at most. Reading it takes a login at each endpoint.
	listAge = 30 * time.Second
)

// Member is a member's state at the last survey.
type Member struct {
	memberlist.Member
	// Status is nil if the member did not answer. Problem then says why.
	Status  *pb.StatusResponse
	Problem string
	Quorum  bool
	// Denied says that the member runs, but refuses the user its status.
	Denied bool
	// Release is "troupe" or "etcd" with its version, or empty if unknown.
	Release string
	// Lag counts the committed entries that it has not applied, and FailsReads says that a linearizable read has not
	// succeeded in time. Only Observe sets them.
	Lag        int64
	FailsReads bool

	connection *memberlist.Connection
	// displaced says that another member answers at its address.
	displaced bool
	// leaderless says that the member knows that it has no leader. One that cannot keep up has neither this nor Quorum.
	leaderless bool
	// cutOff says that it is leaderless, while another member has a quorum. Only Observe sets it.
	cutOff bool
}

type survey struct {
	members []Member
	ended   time.Time
}

// Slug names the member in a URL.
func (m Member) Slug() string { return cmp.Or(m.ID, hex.EncodeToString([]byte(m.Name))) }

// IsEtcd reports whether the member is known to lack troupe's pages.
func (m Member) IsEtcd() bool { return strings.HasPrefix(m.Release, "etcd") }

// Role returns the member's role, or what keeps it from having one.
func (m Member) Role() string {
	switch {
	case m.Denied:
		return "access denied"
	case m.Status == nil:
		return "no answer"
	case cli.DiskStalled(m.Status):
		return "disk stalled"
	case m.cutOff:
		return "cut off"
	case m.leaderless:
		return "no quorum"
	case m.Behind():
		return "behind"
	case !m.Serves():
		return "not serving"
	case m.Status.IsLearner:
		return "learner"
	case m.Status.Leader == m.Status.Header.GetMemberId():
		return "leader"
	}
	return "follower"
}

// Known returns the members of the last survey, without waiting.
func (c *Cluster) Known() []Member { return c.last.Load().members }

// Members asks each member for its state. It needs no quorum.
func (c *Cluster) Members() []Member {
	c.surveying.Lock()
	defer c.surveying.Unlock()
	if time.Since(c.last.Load().ended) < surveyAge {
		return c.Known()
	}
	members := slices.Clone(c.Known())
	if time.Since(c.listed) > listAge {
		members = c.refreshMembers(members)
	}
	c.refreshAll(members)
	if outdated(c.lifetime, members) {
		members = c.refreshMembers(members)
		c.refreshAll(members)
	}
	c.last.Store(&survey{members, time.Now()})
	return members
}

// givenEndpoints asks each of --endpoints for its state, whichever member answers there.
func (c *Cluster) givenEndpoints() []Member {
	c.surveyingGiven.Lock()
	defer c.surveyingGiven.Unlock()
	last := c.given.Load()
	if time.Since(last.ended) < surveyAge {
		return last.members
	}
	endpoints := slices.Clone(last.members)
	c.refreshAll(endpoints)
	c.given.Store(&survey{endpoints, time.Now()})
	return endpoints
}

// nameAt returns the name of the member that has answered at a given endpoint or, failing that, the endpoint.
func (c *Cluster) nameAt(endpoint Member) string {
	members := c.Known()
	if len(members) == 0 {
		members = c.Members()
	}
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == endpoint.responderID() }); i >= 0 {
		return members[i].Name
	}
	return endpoint.Name
}

func (m Member) responderID() string { return memberlist.Hex(m.Status.GetHeader().GetMemberId()) }

func (c *Cluster) refreshAll(members []Member) {
	cli.Each(members, func(i int, _ Member) { members[i].refresh(c.lifetime, c.env) })
}

// outdated reports whether a given address has moved to another member, or the leader lists other members. Asking it
// takes no login, because it is connected.
func outdated(ctx context.Context, members []Member) bool {
	if slices.ContainsFunc(members, func(m Member) bool { return m.Given && m.displaced }) {
		return true
	}
	i := slices.IndexFunc(members, func(m Member) bool { return m.Role() == "leader" })
	if i < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	listed, err := memberlist.Listed(ctx, members[i].connection.Client)
	if err != nil {
		return false
	}
	unknown := func(entry memberlist.Member) bool {
		return !slices.ContainsFunc(members, func(m Member) bool { return m.ID == entry.ID && m.Name == entry.Name })
	}
	return len(listed) != len(members) || slices.ContainsFunc(listed, unknown)
}

// endpoints returns --endpoints, which may all be dead by now, and those at which members have last answered.
func (c *Cluster) endpoints() []string {
	endpoints := c.env.Endpoints()
	for _, m := range c.Known() {
		if m.connection != nil && !slices.Contains(endpoints, m.connection.Endpoint) {
			endpoints = append(endpoints, m.connection.Endpoint)
		}
	}
	return endpoints
}

// MemberList reads the member list wherever a member still answers. A member that has answered at one of --endpoints
// keeps that address, even if it is dead now.
func (c *Cluster) MemberList(ctx context.Context) ([]memberlist.Member, error) {
	return c.listAfter(ctx, c.Known())
}

func (c *Cluster) listAfter(ctx context.Context, old []Member) ([]memberlist.Member, error) {
	list, err := memberlist.Find(ctx, c.env, c.endpoints())
	for _, m := range old {
		m.KeepGiven(list)
	}
	return list, err
}

// refreshMembers reads the member list, and keeps the connections of the members that remain.
func (c *Cluster) refreshMembers(old []Member) (members []Member) {
	list, err := c.listAfter(c.lifetime, old)
	switch {
	case err == nil:
		c.listed = time.Now()
	case len(old) > 0:
		return old
	default:
		list = memberlist.Bare(c.env)
	}
	for _, entry := range list {
		var m Member
		if i := slices.IndexFunc(old, func(o Member) bool { return o.ID == entry.ID }); i >= 0 {
			m = old[i]
			old = slices.Delete(old, i, i+1)
		}
		if m.connection != nil && !slices.Contains(entry.Endpoints, m.connection.Endpoint) {
			m.disconnect()
			m.connection = nil
		}
		m.Member = entry
		members = append(members, m)
	}
	for _, removed := range old {
		removed.disconnect()
	}
	return members
}

func (m *Member) refresh(ctx context.Context, e *cli.Env) {
	hadQuorum := m.Quorum
	// A connection from a time without a quorum has no login, and can only read.
	if m.connection != nil && m.readStatus(ctx, responseTimeout) == nil && (hadQuorum || !m.Quorum) {
		m.displaced = m.responderID() != m.ID
		return
	}
	m.disconnect()
	*m = Member{Member: m.Member, Release: m.Release}
	var err error
	m.connection, err = m.Reach(ctx, e)
	if err == nil {
		err = m.readStatus(ctx, responseTimeout)
		m.Release = inspect.Release(ctx, e, m.connection.Endpoint)
	}
	m.Problem = memberlist.Reason(err)
	m.Denied = Denied(err)
	m.displaced = errors.As(err, new(memberlist.OtherMemberError))
}

// readStatus asks again requiring a leader, because a partitioned member can go on naming one. A member that cannot
// keep up refuses that call in a way that makes clientv3 repeat it until the timeout.
func (m *Member) readStatus(ctx context.Context, timeout time.Duration) (err error) {
	ask := func(ctx context.Context) (*pb.StatusResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return m.connection.Maintenance().Status(ctx, &pb.StatusRequest{})
	}
	m.Quorum = false
	m.Status, err = ask(ctx)
	if err != nil {
		return err
	}
	led, refusal := ask(clientv3.WithRequireLeader(ctx))
	m.Quorum = led.GetLeader() != 0
	m.leaderless = !m.Quorum && (m.Status.Leader == 0 || errors.Is(rpctypes.Error(refusal), rpctypes.ErrNoLeader))
	return nil
}

func (m Member) disconnect() {
	if m.connection != nil {
		m.connection.Close()
	}
}
