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
	// surveyAge is how long the members' states are cached, so that many browser tabs cost no more than one tab.
	surveyAge = time.Second
	// listAge is the longest time for which the member list is cached. Reading the list needs a login at each endpoint.
	listAge = 30 * time.Second
)

// Member is a member's state at the time when the console last asked for it.
type Member struct {
	memberlist.Member
	// Status is nil if the member did not respond. Problem then contains the reason.
	Status  *pb.StatusResponse
	Problem string
	Quorum  bool
	// Denied is true if the member is running, but denies the user access to its status.
	Denied bool
	// Release is "troupe" or "etcd" with its version, or empty if unknown.
	Release string
	// Lag is the number of committed entries that the member has not applied. FailsReads is true if a linearizable read at
	// the member has not succeeded in time. Only Observe sets these fields.
	Lag        int64
	FailsReads bool

	connection *memberlist.Connection
	// displaced is true if another member responds at this member's address.
	displaced bool
	// leaderless is true if the member reports that it has no leader. For a member that cannot keep up with the cluster,
	// both leaderless and Quorum are false.
	leaderless bool
	// cutOff is true if the member is leaderless while another member has a quorum and serves. Only Observe sets this
	// field.
	cutOff bool
}

type survey struct {
	members []Member
	ended   time.Time
}

// Slug returns the string that identifies the member in a URL.
func (m Member) Slug() string { return cmp.Or(m.ID, hex.EncodeToString([]byte(m.Name))) }

// IsEtcd reports whether the member is known to run etcd, which lacks troupe's debug pages.
func (m Member) IsEtcd() bool { return strings.HasPrefix(m.Release, "etcd") }

// Role returns the member's raft role for display. If the member has a problem, Role returns a short description of the
// problem instead.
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

// Known returns the members' states from the last call of Members, without waiting for the cluster.
func (c *Cluster) Known() []Member { return c.last.Load().members }

// Members asks each member for its state, unless the cached states are younger than surveyAge. It needs no quorum.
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

// givenEndpoints returns the state of whichever member responds at each of --endpoints. The states are cached for
// surveyAge.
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

// nameAt returns the name of the member that has responded at one of --endpoints. If that member is not in the member
// list, nameAt returns the endpoint's address.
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

// outdated reports whether the member list must be read again. That is the case if an address from --endpoints has
// moved to another member, or if the leader's member list differs from members. Asking the leader needs no new login,
// because the connection to it is already open.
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

// endpoints returns the addresses at which to ask for the member list. Those are --endpoints, which may all be down by
// now, and the addresses at which the members have last responded.
func (c *Cluster) endpoints() []string {
	endpoints := c.env.Endpoints()
	for _, m := range c.Known() {
		if m.connection != nil && !slices.Contains(endpoints, m.connection.Endpoint) {
			endpoints = append(endpoints, m.connection.Endpoint)
		}
	}
	return endpoints
}

// MemberList reads the member list from any address at which a member still responds. A member that has once responded
// at one of --endpoints keeps that address in the result, even if the address is down now.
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
	// Keep a working connection, unless the member has just regained its quorum. A connection that was opened without a
	// quorum has no login, and can only read.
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

// readStatus sets m.Status, m.Quorum and m.leaderless. It calls Status twice. The second call requires a leader,
// because a partitioned member can go on reporting a leader that it has lost.
//
// A member that cannot keep up with the cluster rejects the second call with an error that makes clientv3 retry until
// the timeout. Such a member has no Quorum, but does not count as leaderless.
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
