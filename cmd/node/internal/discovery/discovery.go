// Package discovery implements etcd's v3 discovery protocol, in which the initial members of a new cluster find each
// other through another etcd cluster, the discovery service.
//
// The operator writes the number of members to /_etcd/registry/TOKEN/_config/size. Each member registers by writing
// "name=url[,name=url]" to /_etcd/registry/TOKEN/members/ID. The members that register first, up to that number, form
// the cluster.
package discovery

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/actors"
	"troupe/proto"
)

// The pause after a failed request doubles from backoffMin to backoffMax.
const (
	backoffMin = 250 * time.Millisecond
	backoffMax = 16 * time.Second
)

// Config describes the discovery service and the local member.
type Config struct {
	Client   clientv3.ConfigSpec
	Token    string
	Member   proto.MemberID
	Name     string
	PeerURLs []string
	Logger   zerolog.Logger
}

// permanentErrors are the errors that only an operator can fix. Discover retries after every other error.
var permanentErrors = []error{
	errSizeNotFound, errBadSize, errFull, errDuplicateName,
	rpctypes.ErrAuthFailed, rpctypes.ErrUserEmpty, rpctypes.ErrPermissionDenied,
}

// Discover registers the local member with the discovery service, and returns the new cluster in the syntax of
// --initial-cluster. It waits until the service is reachable and all members have registered, or until ctx ends. It
// gives up earlier on an error that only an operator can fix, such as a full cluster (see permanentErrors). A member
// that registers again, as after a restart, keeps its place in the order of registration.
func Discover(ctx context.Context, c *Config) (string, error) {
	clientConfig, err := clientv3.NewClientConfig(&c.Client, zap.NewNop())
	if err != nil {
		return "", fmt.Errorf("check --discovery-cert, --discovery-key and --discovery-cacert: %w", err)
	}
	clientConfig.Context, clientConfig.Logger = ctx, zap.NewNop()
	clientConfig.DialOptions = []grpc.DialOption{grpc.WithChainUnaryInterceptor(c.logTimeout)}
	for backoff := backoffMin; ; backoff = min(2*backoff, backoffMax) {
		cluster, err := c.attempt(ctx, clientConfig)
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		if err == nil || slices.ContainsFunc(permanentErrors, func(p error) bool { return errors.Is(err, p) }) {
			return cluster, err
		}
		c.Logger.Warn().Err(err).Strs("discovery-endpoints", c.Client.Endpoints).Stringer("backoff", backoff).
			Msg("request to the discovery service failed; retrying")
		if actors.Pause(ctx, backoff) != nil {
			return "", ctx.Err()
		}
	}
}

// logTimeout logs why a request timed out, such as a refused connection or an untrusted certificate. clientv3 reduces
// all of these to "context deadline exceeded".
func (c *Config) logTimeout(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	err := invoke(ctx, method, request, reply, conn, options...)
	if status.Code(err) == codes.DeadlineExceeded {
		c.Logger.Warn().Err(err).Msg("cannot reach the discovery service")
	}
	return err
}

// attempt runs the protocol on one connection, until it is complete or a request fails.
func (c *Config) attempt(ctx context.Context, clientConfig *clientv3.Config) (string, error) {
	client, err := clientv3.New(*clientConfig)
	if err != nil {
		return "", err
	}
	defer func() { _ = client.Close() }()
	r := registry{client: client, root: path.Join("/_etcd/registry", c.Token), timeout: c.Client.RequestTimeout}
	size, err := r.size(ctx)
	if err != nil {
		return "", err
	}
	local := registration{
		key:   r.membersPrefix() + c.Member.String(),
		value: c.Name + "=" + strings.Join(slices.Sorted(slices.Values(c.PeerURLs)), ","+c.Name+"="),
	}
	for {
		members, revision, err := r.members(ctx, size)
		if err != nil {
			return "", err
		}
		if err := checkAdmission(members, local, size); err != nil {
			return "", err
		}
		switch {
		case !slices.Contains(members, local):
			err = r.register(ctx, local)
		case len(members) < size:
			c.Logger.Info().Int("cluster-size", size).Int("found-peers", len(members)).
				Msg("waiting for peers from discovery service")
			err = r.waitForChange(ctx, revision)
		default:
			return initialCluster(members), nil
		}
		if err != nil {
			return "", err
		}
	}
}

// checkAdmission returns an error if the cluster is already full without the local member. It also returns an error if
// two registrations have the same name, because the syntax of --initial-cluster would merge them into one member.
func checkAdmission(members []registration, local registration, size int) error {
	others := slices.DeleteFunc(slices.Clone(members), func(m registration) bool { return m.key == local.key })
	if len(others) == size {
		return fmt.Errorf("%w: its members are %s; run `troupectl member add NAME --learner --peer-urls=URLS` to join it, "+
			"or use a new --discovery-token for a new cluster", errFull, initialCluster(members))
	}
	keys := map[string]string{}
	for _, m := range append(others, local) {
		name, _, _ := strings.Cut(m.value, "=")
		if key, taken := keys[name]; taken {
			return fmt.Errorf("%w: %q is already registered as %s; give each member its own --name", errDuplicateName, name, key)
		}
		keys[name] = m.key
	}
	return nil
}

func initialCluster(members []registration) string {
	values := make([]string, len(members))
	for i, m := range members {
		values[i] = m.value
	}
	return strings.Join(values, ",")
}
