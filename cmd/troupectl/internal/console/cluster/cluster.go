// Package cluster holds the console's connections to the cluster, and chooses the connection that a page reads from.
//
// Keys are read and written only through --endpoints. The package also connects to the addresses that the members
// advertise, but only to read the member list and each member's state. The reason is that an advertised address may
// lead to an unrelated cluster with the same IDs.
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

// responseTimeout is how long a page waits for a response on a connection that has worked before. After that, the page
// looks for another connection.
const responseTimeout = 2 * time.Second

// ErrUnreachable means that none of --endpoints can serve a read.
var ErrUnreachable = errors.New("no member in --endpoints answers")

// Source is a connection to read from.
type Source struct {
	Client *clientv3.Client
	// Alone is usually empty. If no endpoint has a quorum, it is the name of the member that serves the reads from its
	// local data.
	Alone string
	// stalled is true if the member named by Alone has a stalled disk. The rest of the cluster may then have a quorum.
	stalled bool
}

// Trouble returns a sentence that explains why the source has no quorum. It applies only if Alone is set.
func (s Source) Trouble() string {
	if s.stalled {
		return "No endpoint serves, and the disk of " + cli.Text(s.Alone) + " is stalled."
	}
	return "No endpoint has a quorum."
}

// Options returns the options for a read from this source. It adds WithSerializable to the given options if the source
// has no quorum.
func (s Source) Options(options ...clientv3.OpOption) []clientv3.OpOption {
	if s.Alone != "" {
		return append(options, clientv3.WithSerializable())
	}
	return options
}

// Cluster holds the console's connections and the last known state of the members. It is safe for concurrent use.
type Cluster struct {
	env *cli.Env
	// lifetime is the context of all surveys. A survey is one round of asking all members or endpoints for their state.
	// Several requests share a survey, so it must not end with the request that started it.
	lifetime context.Context
	// balanced is a client for all of --endpoints. It is nil if they had no quorum when the console started.
	balanced *clientv3.Client
	// preferred is the client that Source tries first. It is nil while the members are known to have no quorum.
	preferred atomic.Pointer[clientv3.Client]

	surveying sync.Mutex
	listed    time.Time // when the member list was last read; guarded by surveying
	last      atomic.Pointer[survey]

	// given is the last survey of --endpoints, with one entry for each endpoint. surveyingGiven serializes those surveys.
	surveyingGiven sync.Mutex
	given          atomic.Pointer[survey]
	loggingIn      atomic.Bool

	observing sync.Mutex
	observed  survey // the last result of Observe; guarded by observing

	rights atomic.Pointer[rights]
}

// Connect connects to --endpoints. It fails if the flags are wrong or nothing listens at the endpoints. It does not
// fail merely because the cluster has no quorum.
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
	go c.Members() // read the member list now, while the endpoints are still reachable
	return c, nil
}

// awaitsQuorum reports whether no endpoint serves, although a member may be running behind at least one of them.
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

// Source returns a connection to one of --endpoints that has a quorum. If none has a quorum, it returns a connection to
// the reachable endpoint with the highest applied index, and sets Source.Alone to that member's name. It fails if no
// endpoint is reachable, or if the endpoints belong to different clusters.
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

// logInAhead connects in the background to the endpoints that were down or had no quorum when the console last asked
// for their state. A login needs a quorum, so it would be too late to log in once such an endpoint is the only one
// left.
func (c *Cluster) logInAhead() {
	lacksLogin := slices.ContainsFunc(c.given.Load().members, func(m Member) bool { return !m.Quorum && !m.Denied })
	if lacksLogin && c.loggingIn.CompareAndSwap(false, true) {
		go func() {
			defer c.loggingIn.Store(false)
			c.givenEndpoints()
		}()
	}
}

// oneCluster returns an error if the endpoints belong to different clusters. Connect makes the same check, but some
// endpoints may have been down at that time.
func oneCluster(endpoints []Member) error {
	var names []string
	var headers []*pb.ResponseHeader
	for _, endpoint := range endpoints {
		names = append(names, endpoint.Name)
		headers = append(headers, endpoint.Status.GetHeader())
	}
	return cli.CompareClusters(names, headers)
}

// serves reports whether client completes a linearizable read within responseTimeout. It reads the member list, which
// needs no permission on any key. A denial of the user counts as success. The page's own read is then denied too, and
// explains the problem.
func serves(ctx context.Context, client *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	_, err := client.MemberList(ctx)
	return err == nil || Denied(err)
}

// Denied reports whether a request failed because of authentication or permissions. It compares texts, because a
// canceled watch carries only the text of its error.
func Denied(err error) bool {
	reasons := []string{"permission denied", "user name is empty", "authentication failed", "invalid auth token"}
	return err != nil && !errors.Is(err, ErrUnreachable) &&
		slices.ContainsFunc(reasons, func(reason string) bool { return strings.Contains(memberlist.Reason(err), reason) })
}
