package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/internal/peerurl"
	"troupe/cmd/node/internal/peers"
	"troupe/proto"
)

// slowRequestTimeout is the timeout that etcd uses for a request to a peer. Join begins with the shorter
// Config.RequestTimeout, so that one dead peer does not delay every join. It switches to slowRequestTimeout after a
// round in which no peer has returned its membership, for whatever reason.
const slowRequestTimeout = 10 * time.Second

// Join returns the plan for a member that was added to a running cluster. It retries for RetryTimeout, because
// operators often start the member before all peers have applied the addition.
func Join(ctx context.Context, c *Config) (Plan, error) {
	if len(c.Cluster) == 1 {
		return Plan{}, fatal.Mark(errors.New("cannot fetch cluster info from peer urls: the data directory is empty. " +
			"If this member has run before, mount its volume, or replace it as in docs/members.md. To join with " +
			"--initial-cluster-state=existing, --initial-cluster must also name the other members; `member add` " +
			"prints the value"))
	}
	var plan Plan
	patient := *c
	c = &patient
	err := c.retry(ctx, "cannot join the cluster yet; retrying", func() (final bool, err error) {
		views, failures := c.fetchViews(ctx, c.RequestTimeout)
		if len(views) == 0 {
			c.RequestTimeout = max(c.RequestTimeout, slowRequestTimeout)
			return false, fatal.Mark(fmt.Errorf("cannot fetch cluster info from peer urls: could not retrieve cluster "+
				"information from the given URLs (%s)", strings.Join(failures, "; ")))
		}
		if plan, final, err = c.choose(ctx, views); err != nil {
			return final, err
		}
		if err := c.checkLearners(plan.Members); err != nil {
			return false, fatal.Mark(err) // retry, because the peer may not have applied a promotion yet
		}
		final, err = c.checkVersions(ctx, plan.Cluster, views)
		return final, fatal.Mark(err)
	})
	if err != nil {
		return Plan{}, err
	}
	return plan, nil
}

// choose picks the local member's identity from views, which are the memberships that the peers have reported. The
// views may disagree, and they carry no raft index, so choose cannot tell which is the newest.
//
// choose never takes an ID that any view lists as already started. Such an ID belongs either to this member before it
// lost its data, or to a removed predecessor that a lagging peer still lists.
func (c *Config) choose(ctx context.Context, views []peers.Response) (plan Plan, final bool, err error) {
	var (
		candidates []Plan
		started    []proto.MemberID
		mismatch   error
	)
	urls := peerurl.NewComparer(c.Resolver)
	for _, v := range views {
		local, err := c.match(ctx, v, urls)
		switch {
		case startedInAny(views, local.ID):
			started = append(started, local.ID)
		case err != nil:
			mismatch = cmp.Or(mismatch, err)
		default:
			candidates = append(candidates, Plan{Member: local.ID, Cluster: v.Cluster, Members: v.Members, Joining: true})
		}
	}
	if len(candidates) == 0 {
		if mismatch != nil {
			return Plan{}, false, fatal.Mark(mismatch)
		}
		// The error is final only if all peers have responded. A peer that has not may have a newer membership, in which this
		// member has been replaced.
		return Plan{}, len(views) == len(c.peerURLs()), DataLost(started[0], c.Name, c.Cluster[c.Name])
	}
	plan = candidates[0]
	for _, other := range candidates[1:] {
		if other.Member != plan.Member || other.Cluster != plan.Cluster {
			return Plan{}, false, fmt.Errorf("the peers disagree on whether this is member %s of cluster %s or member %s of "+
				"cluster %s: compare `troupectl status` of all members", plan.Member, plan.Cluster, other.Member,
				other.Cluster)
		}
		if countLearners(other.Members) < countLearners(plan.Members) {
			plan = other // the view with fewer learners has applied more promotions
		}
	}
	return plan, false, nil
}

func startedInAny(views []peers.Response, id proto.MemberID) bool {
	return slices.ContainsFunc(views, func(v peers.Response) bool {
		return slices.ContainsFunc(v.Members, func(m proto.Member) bool { return m.ID == id && hasStarted(m) })
	})
}

// checkLearners returns an error if the cluster has more learners than this member's --max-learners allows. The member
// would reject the addition of those learners when it applied the log.
func (c *Config) checkLearners(members []proto.Member) error {
	if n := countLearners(members); n > c.MaxLearners {
		return fmt.Errorf("membership: too many learner members in cluster: it has %d and --max-learners is %d; "+
			"use the same value on all members", n, c.MaxLearners)
	}
	return nil
}

func countLearners(members []proto.Member) int {
	n := 0
	for _, m := range members {
		if m.IsLearner {
			n++
		}
	}
	return n
}
