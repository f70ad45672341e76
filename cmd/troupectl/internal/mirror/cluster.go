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
	// grownTimeoutMax ends the doubling of a request's timeout, without which a large one could never pass a slow link.
	grownTimeoutMax = time.Minute
)

type side string

const (
	sideSource      side = "source"
	sideDestination side = "destination"
)

// cluster is the connection to one side.
type cluster struct {
	side side
	env  *cli.Env
	// first and end are the range of its prefix.
	first, end []byte

	client *clientv3.Client
	// kv fails at once without a connection, and says why. clientv3's own would wait for the timeout.
	kv          pb.KVClient
	leases      pb.LeaseClient
	maintenance pb.MaintenanceClient
	// deletions is kv.Deletions for its prefix.
	deletions func(ctx context.Context, first, last int64, visit func(key []byte, revision int64)) (int64, error)
	// denied is the remedy for a refused login or permission.
	denied string
	// full means that it has refused a write for lack of space. Only a write ends that outage, since reads still work.
	full bool
	// id and revision are the latest that it has shown, or 0.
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

// header makes the cheapest linearizable read that a user with access only to the prefix may make.
func (c *cluster) header(ctx context.Context) (*pb.ResponseHeader, error) {
	r, err := c.kv.Range(ctx, &pb.RangeRequest{Key: c.first, CountOnly: true})
	return r.GetHeader(), err
}

// observe notes a header. It returns how that contradicts the earlier ones, or "".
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

// describe returns an error's text, with this side's flags.
func (c *cluster) describe(err error) string {
	text := status.Convert(err).Message()
	if c.side == sideDestination {
		return cli.ForDestination(text)
	}
	return text
}

// blame names the side in an error. troupectl's general remedies would name the source's flags for both.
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

// connect waits for a side that is down, unless the command is meant to end.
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

// try makes one attempt. An outage is reported, and is no error.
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

// retry repeats a request until it is answered or refused.
func (m *mirror) retry(ctx context.Context, c *cluster, do request) error {
	return m.retryAfter(ctx, c, func(context.Context) error { return nil }, do)
}

// retryAfter is retry with a step before each attempt, which has no timeout.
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
		if c == m.destination { // this keeps the lag up to date
			if _, err := m.try(ctx, m.source, c.env.CommandTimeout(), m.pollSource); err != nil {
				return err
			}
		}
		if err := cmp.Or(m.report.status(stateWaiting), actors.Pause(ctx, retryDelay)); err != nil {
			return err
		}
	}
}

// transient reports whether a failure can pass without a change to the mirror. That includes a full quota. It lists
// the others, because etcd gives many passing failures the code Unknown.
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
