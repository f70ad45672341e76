// Package cluster holds the console's connections, and chooses the one that a page reads from.
//
// Keys go only through --endpoints. An advertised address may lead to an unrelated cluster with the same IDs, so the
// connections to the listed members serve only to show their state.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

// responseTimeout is how long a page waits for a connection that has worked, before it looks for another.
const responseTimeout = 2 * time.Second

// ErrUnreachable means that none of --endpoints can serve a read.
var ErrUnreachable = errors.New("no member in --endpoints answers")

// Source is a connection to read from.
type Source struct {
	Client *clientv3.Client
	// Alone names the member that answers from its own data, because no endpoint has a quorum. It is usually empty.
	Alone string
	// stalled says that this member's disk is why. The cluster may have a quorum then.
	stalled bool
}

// Trouble says in a sentence why the source is Alone.
func (s Source) Trouble() string {
	if s.stalled {
		return "No endpoint serves, and the disk of " + cli.Text(s.Alone) + " is stalled."
	}
	return "No endpoint has a quorum."
}

// Options returns a read's options, completed for this source.
func (s Source) Options(options ...clientv3.OpOption) []clientv3.OpOption {
	if s.Alone != "" {
		return append(options, clientv3.WithSerializable())
	}
	return options
}

// Cluster is safe for concurrent use.
type Cluster struct {
	env *cli.Env
	// lifetime bounds a survey, which several pages share and so must outlast the one that began it.
	lifetime context.Context
	// balanced uses all of --endpoints. It is nil if they had no quorum at the start.
	balanced *clientv3.Client
	// preferred is tried first. It is nil while members are known to have no quorum.
	preferred atomic.Pointer[clientv3.Client]

	surveying sync.Mutex
	listed    time.Time // guarded by surveying
	last      atomic.Pointer[survey]

	// given has one entry for each of --endpoints.
	surveyingGiven sync.Mutex
	given          atomic.Pointer[survey]
	loggingIn      atomic.Bool

	observing sync.Mutex
	observed  survey // guarded by observing

	rights atomic.Pointer[rights]
}

// Connect fails if the flags are wrong or nobody listens, but not for lack of a quorum.
func Connect(ctx context.Context, e *cli.Env) (*Cluster, error) {
	if err := e.AskPassword(ctx); err != nil {
		return nil, err
	}
	client, err := e.Admin(ctx)
	if err != nil && (errors.Is(err, cli.ErrSeveralClusters) || !awaitsQuorum(ctx, e)) {
		return nil, err
	}
	c := &Cluster{env: e, lifetime: ctx, balanced: client}
	c.preferred.Store(client)
	c.last.Store(&survey{})
	c.rights.Store(&rights{})
	var given survey
	for _, endpoint := range memberlist.Bare(e) {
		given.members = append(given.members, Member{Member: endpoint})
	}
	c.given.Store(&given)
	c.logInAhead()
	go c.Members() // learn of the other members while the endpoints are alive
	return c, nil
}

// awaitsQuorum reports whether a member may be running, but none serves.
func awaitsQuorum(ctx context.Context, e *cli.Env) bool {
	found := make([]*cli.Finding, len(e.Endpoints()))
	cli.Each(e.Endpoints(), func(i int, endpoint string) { found[i] = e.Probe(ctx, endpoint) })
	waits := func(f *cli.Finding) bool { return f.Stale() || f.Silent || f.Waiting != "" }
	serves := func(f *cli.Finding) bool { return f.Reachable && !f.Stale() }
	return slices.ContainsFunc(found, waits) && !slices.ContainsFunc(found, serves)
}

// Close closes all connections.
func (c *Cluster) Close() {
	if c.balanced != nil {
		c.balanced.Close()
	}
	for _, m := range slices.Concat(c.Known(), c.given.Load().members) {
		m.disconnect()
	}
}

// Source returns a connection to one of --endpoints with a quorum or, failing that, to the one with the newest data.
func (c *Cluster) Source(ctx context.Context) (Source, error) {
	if client := c.preferred.Load(); client != nil && serves(ctx, client) {
		c.logInAhead()
		return Source{Client: client}, nil
	}
	if err := ctx.Err(); err != nil {
		return Source{}, err
	}
	endpoints := c.givenEndpoints()
	if err := oneCluster(endpoints); err != nil {
		return Source{}, err
	}
	var reachable []Member
	var problems []string
	for _, m := range endpoints {
		switch {
		case m.Status == nil:
			problems = append(problems, m.Problem)
		case m.Quorum && !m.Status.IsLearner && serves(ctx, m.connection.Client):
			c.preferred.Store(m.connection.Client)
			return Source{Client: m.connection.Client}, nil
		default:
			reachable = append(reachable, m)
		}
	}
	if len(reachable) == 0 {
		c.preferred.Store(c.balanced)
		return Source{}, errors.Join(ErrUnreachable, errors.New(strings.Join(problems, "\n")))
	}
	c.preferred.Store(nil)
	newest := slices.MaxFunc(reachable, func(a, b Member) int {
		return cmp.Compare(a.Status.RaftAppliedIndex, b.Status.RaftAppliedIndex)
	})
	return Source{Client: newest.connection.Client, Alone: c.nameAt(newest), stalled: cli.DiskStalled(newest.Status)}, nil
}

// logInAhead connects in the background to the endpoints that were down or without a quorum. A login needs a quorum,
// so it would be too late once such an endpoint is the last one left.
func (c *Cluster) logInAhead() {
	lacksLogin := slices.ContainsFunc(c.given.Load().members, func(m Member) bool { return !m.Quorum && !m.Denied })
	if lacksLogin && c.loggingIn.CompareAndSwap(false, true) {
		go func() {
			defer c.loggingIn.Store(false)
			c.givenEndpoints()
		}()
	}
}

// oneCluster repeats the check of Connect, during which some endpoints may have been down.
func oneCluster(endpoints []Member) error {
	var names []string
	var headers []*pb.ResponseHeader
	for _, endpoint := range endpoints {
		names = append(names, endpoint.Name)
		headers = append(headers, endpoint.Status.GetHeader())
	}
	return cli.CompareClusters(names, headers)
}

// serves makes a linearizable read that needs no permission on any key. A refusal of the user counts as an answer,
// which the page's own read then explains.
func serves(ctx context.Context, client *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	_, err := client.MemberList(ctx)
	return err == nil || Denied(err)
}

// Denied reports whether a request failed because of who made it. A canceled watch carries only the error's text.
func Denied(err error) bool {
	reasons := []string{"permission denied", "user name is empty", "authentication failed", "invalid auth token"}
	return err != nil && !errors.Is(err, ErrUnreachable) &&
		slices.ContainsFunc(reasons, func(reason string) bool { return strings.Contains(memberlist.Reason(err), reason) })
}
