package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/pager"
)

const (
	retryDelay = 250 * time.Millisecond
	// grownTimeoutMax is the timeout from which a request's timeout stops doubling. The timeout doubles after each attempt
	// that runs out of time, because a large request could otherwise never get through a slow link.
	grownTimeoutMax = time.Minute
)

type side string

const (
	sideSource      side = "source"
	sideDestination side = "destination"
)

// cluster is the connection to one side of the mirror, the source or the destination.
type cluster struct {
	side side
	env  *cli.Env
	// first and end are the key range of this side's prefix.
	first, end []byte

	client *clientv3.Client
	// kv fails at once if there is no connection, with an error that gives the reason. clientv3's own KV would wait for
	// the timeout.
	kv          pb.KVClient
	leases      pb.LeaseClient
	maintenance pb.MaintenanceClient
	// deletions calls kv.Deletions for this side's prefix.
	deletions func(ctx context.Context, first, last int64, visit func(key []byte, revision int64)) (int64, error)
	// denied is the advice to print if this side rejects the login or denies a permission.
	denied string
	// full is true if this side has rejected a write for lack of space. Reads still work then, so only a successful write
	// ends that outage.
	full bool
	// id and revision are the latest cluster ID and revision that this side has reported, or 0.
	id       uint64
	revision int64
}

func newCluster(s side, e *cli.Env, prefix string) *cluster {
	return &cluster{side: s, env: e, first: []byte(cmp.Or(prefix, "\x00")),
		end: []byte(clientv3.GetPrefixRangeEnd(prefix))}
}

func (c *cluster) close() {
	if c.client != nil {
		c.client.Close()
	}
}

// header returns the response header of a linearizable read. It uses the cheapest read that is allowed to a user who
// has access only to the prefix.
func (c *cluster) header(ctx context.Context) (*pb.ResponseHeader, error) {
	r, err := c.kv.Range(ctx, &pb.RangeRequest{Key: c.first, CountOnly: true})
	return r.GetHeader(), err
}

// observe stores the cluster ID and the revision from a response header. If the ID has changed or the revision has
// fallen, it returns a description of that change. Otherwise it returns "".
func (c *cluster) observe(h *pb.ResponseHeader) (change string) {
	switch {
	case c.id != 0 && h.GetClusterId() != c.id:
		change = fmt.Sprintf("its cluster ID has changed from %x to %x", c.id, h.GetClusterId())
	case h.GetRevision() < c.revision:
		change = fmt.Sprintf("its revision has fallen from %d to %d", c.revision, h.GetRevision())
	}
	c.id, c.revision = h.GetClusterId(), h.GetRevision()
	return change
}

// describe returns the text of err. For the destination, it rewrites the flags in the text to the destination's flags.
func (c *cluster) describe(err error) string {
	text := status.Convert(err).Message()
	if c.side == sideDestination {
		return cli.ForDestination(text)
	}
	return text
}

// blame prefixes err with the name of this side. For a failure of the destination it also supplies the advice, because
// troupectl's general advice would name the source's flags.
func (c *cluster) blame(err error) error {
	if c.side == sideSource || concluded(err) {
		return fmt.Errorf("%s: %w", c.side, rpctypes.Error(err))
	}
	advised := cli.AdvisedError{Cause: errors.New("destination: " + c.describe(err))}
	switch {
	case pager.TooLarge(err):
		advised.Remedy = "  raise --max-request-bytes, here and on the destination's members"
	case says(err, "permission denied", "user name is empty", "authentication failed"):
		advised.Remedy = c.denied
	}
	return advised
}

// connect connects to one side. If that side is down, connect keeps trying, except with --once or --dry-run.
func (m *mirror) connect(ctx context.Context, c *cluster) error {
	for {
		client, err := c.env.Admin(ctx)
		if err == nil {
			c.client = client
			c.kv = pb.NewKVClient(client.ActiveConnection())
			c.leases = pb.NewLeaseClient(client.ActiveConnection())
			c.maintenance = pb.NewMaintenanceClient(client.ActiveConnection())
			c.deletions = func(ctx context.Context, first, last int64, visit func([]byte, int64)) (int64, error) {
				return kv.Deletions(ctx, c.env, client, c.first, c.end, first, last, visit)
			}
			return nil
		}
		down, isDown := errors.AsType[cli.NoEndpointError](err)
		if !isDown || down.BadCertificates() || m.ends() || actors.Pause(ctx, retryDelay) != nil {
			return c.blame(err)
		}
		m.report.outage(c.side, c.describe(err))
	}
}

// request is one attempt at a call that is safe to repeat.
type request func(context.Context) error

// try makes one attempt at a request. After a transient failure, it reports the outage to the user, and returns false
// without an error.
func (m *mirror) try(ctx context.Context, c *cluster, timeout time.Duration, do request) (answered bool, _ error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch err := do(limited); {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case err == nil:
		if !c.full {
			m.report.available(c.side)
		}
		return true, nil
	case transient(err):
		m.interrupted = true
		c.full = c.full || errors.Is(err, rpctypes.ErrGRPCNoSpace)
		m.report.outage(c.side, c.describe(err))
		return false, nil
	default:
		return false, c.blame(err)
	}
}

// retry repeats a request until it succeeds or fails with a permanent error.
func (m *mirror) retry(ctx context.Context, c *cluster, do request) error {
	return m.retryAfter(ctx, c, func(context.Context) error { return nil }, do)
}

// retryAfter is like retry, but calls prepare before each attempt. The timeout does not apply to prepare.
func (m *mirror) retryAfter(ctx context.Context, c *cluster, prepare, do request) error {
	for timeout := c.env.CommandTimeout(); ; {
		if err := prepare(ctx); err != nil {
			return err
		}
		began := time.Now()
		if answered, err := m.try(ctx, c, timeout, do); answered || err != nil {
			return err
		}
		if time.Since(began) >= timeout && timeout < grownTimeoutMax {
			timeout *= 2
		}
		if c == m.destination { // poll the source meanwhile, so that the reported lag stays current
			if _, err := m.try(ctx, m.source, c.env.CommandTimeout(), m.pollSource); err != nil {
				return err
			}
		}
		if err := cmp.Or(m.report.status(stateWaiting), actors.Pause(ctx, retryDelay)); err != nil {
			return err
		}
	}
}

// transient reports whether err may go away without any change to the mirror's command. That includes a full quota.
// transient lists the permanent errors and treats all others as transient, because etcd gives many temporary failures
// the code Unknown.
func transient(err error) bool {
	if concluded(err) || pager.TooLarge(err) {
		return false
	}
	code := status.Code(err)
	if refusal, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		code = refusal.Code()
	}
	switch code {
	case codes.InvalidArgument, codes.PermissionDenied, codes.Unauthenticated, codes.OutOfRange, codes.Unimplemented:
		return false
	}
	return true
}

func says(err error, phrases ...string) bool {
	return err != nil && slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(err.Error(), p) })
}
