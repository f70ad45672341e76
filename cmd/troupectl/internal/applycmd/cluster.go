package applycmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto/urltext"
)

// readTimeout limits each read request to a member, and changeTimeout limits each request that changes something.
const (
	readTimeout   = 3 * time.Second
	changeTimeout = 10 * time.Second
)

// errAgain means that a change should be tried again. The cluster may accept it later, or may have made it without a
// response. The text completes the phrase "waiting for".
var errAgain = errors.New("the cluster to accept it")

// cluster sends requests to the members as the user root. Each call opens its own connection, so no call waits for
// gRPC's reconnect backoff after an earlier failure.
type cluster struct {
	tls *tls.Config
	// fault is the error from loading the client certificate or the login, or nil. Every call fails with it.
	fault error
	// The remaining fields are for a cluster that was taken over from etcd. plain is true if its client URLs have no TLS.
	// passwordPlace names, for messages, where user and password come from.
	plain                         bool
	user, password, passwordPlace string
}

func (c cluster) call(ctx context.Context, endpoint string, timeout time.Duration,
	do func(context.Context, *grpc.ClientConn) error,
) error {
	return c.connect(ctx, endpoint, func(conn *grpc.ClientConn) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return do(ctx, conn)
	})
}

func (c cluster) connect(ctx context.Context, endpoint string, do func(*grpc.ClientConn) error) error {
	if c.fault != nil {
		return c.fault
	}
	scheme, transport := "https://", credentials.NewTLS(c.tls)
	if c.plain {
		scheme, transport = "http://", insecure.NewCredentials()
	}
	var user login
	conn, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(endpoint, scheme),
		grpc.WithTransportCredentials(transport), grpc.WithPerRPCCredentials(&user), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	if c.user != "" {
		if user.metadata, err = c.logIn(ctx, conn); err != nil {
			return err
		}
	}
	return do(conn)
}

// response holds the status and the member list that one endpoint has returned.
type response struct {
	endpoint string
	// status is nil if the member is unreachable. members is nil if the member has returned no list.
	status  *pb.StatusResponse
	members []*pb.Member
	// quorum is true if members comes from a linearizable read. Otherwise err is the reason why that read has failed.
	quorum bool
	err    error
}

func (c cluster) ask(ctx context.Context, endpoints []string) []response {
	responses := make([]response, len(endpoints))
	inParallel(endpoints, func(i int, endpoint string) {
		a := response{endpoint: endpoint}
		a.err = c.call(ctx, endpoint, readTimeout, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			if a.status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}); err != nil {
				return err
			}
			members := pb.NewClusterClient(conn)
			list, _ := members.MemberList(ctx, &pb.MemberListRequest{})
			a.members = list.GetMembers()
			if list, err = members.MemberList(clientv3.WithRequireLeader(ctx),
				&pb.MemberListRequest{Linearizable: true}); err == nil {
				a.members, a.quorum = list.Members, true
			}
			return err
		})
		for _, m := range a.members {
			m.PeerURLs, m.ClientURLs = urltext.PlainAll(m.PeerURLs), urltext.PlainAll(m.ClientURLs)
		}
		responses[i] = a
	})
	return responses
}

// best returns the response with the most recent member list.
func best(responses []response) response {
	rank := func(a response) int {
		if a.quorum {
			return 2
		}
		return min(len(a.members), 1)
	}
	return slices.MaxFunc(responses, func(a, b response) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.status.GetRaftIndex(), b.status.GetRaftIndex()))
	})
}

// summarize combines the endpoints' responses into the planner's facts about the whole cluster.
func summarize(responses []response) planner.Cluster {
	c := planner.Cluster{Quorum: best(responses).quorum}
	var ids []uint64
	var clusters, silent []string
	for _, a := range responses {
		if a.status != nil {
			c.Size = max(c.Size, a.status.DbSize)
			ids = append(ids, a.status.Header.ClusterId)
			clusters = append(clusters, fmt.Sprintf("%s is in %x", a.endpoint, a.status.Header.ClusterId))
		}
		if a.err != nil {
			silent = append(silent, a.endpoint+": "+cause(a.err))
		}
	}
	if len(slices.Compact(ids)) > 1 {
		c.Split = strings.Join(clusters, ", ")
	}
	c.Silence = strings.Join(silent, "; ")
	return c
}

var wrapping = regexp.MustCompile(`^connection error: desc = "transport: (Error while dialing: dial tcp \S+ )?|"$`)

// cause returns the text of err without the wrapping that gRPC adds.
func cause(err error) string { return wrapping.ReplaceAllString(status.Convert(err).Message(), "") }

func (c cluster) ready(ctx context.Context, endpoint string, s service, settings planner.Settings) bool {
	_, err := c.get(ctx, endpoint, settings, s.readiness)
	return err == nil
}

// isReady reports whether the member on host h is ready. It uses the readiness check of etcd or of troupe, whichever
// runs that member.
func (c cluster) isReady(ctx context.Context, endpoint string, h planner.Host) bool {
	if h.Etcd {
		return c.ready(ctx, endpoint, etcdService, h.Want.EtcdSettings)
	}
	return c.ready(ctx, endpoint, troupeService, h.Config.Settings)
}

// get fetches an HTTP page from a member. If the member has listen-client-http-urls, its pages are on that port instead
// of the endpoint's.
func (c cluster) get(ctx context.Context, endpoint string, settings planner.Settings, page string) ([]byte, error) {
	first, _, _ := strings.Cut(settings.Text("listen-client-http-urls"), ",")
	if own, err := urltext.Parse(first); err == nil && own.Port() != "" {
		endpoint = own.Scheme + "://" + net.JoinHostPort(hostOf(endpoint), own.Port())
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint+page, nil)
	if err = cmp.Or(c.fault, err); err != nil {
		return nil, err
	}
	response, err := (&http.Transport{TLSClientConfig: c.tls.Clone(), DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s%s: %s", endpoint, page, response.Status)
	}
	return io.ReadAll(response.Body)
}

func hostOf(endpoint string) string {
	if u, err := urltext.Parse(endpoint); err == nil {
		return u.Hostname()
	}
	return endpoint
}

func (c cluster) hasUsers(ctx context.Context, endpoint string) (enabled bool) {
	_ = c.call(ctx, endpoint, readTimeout, func(ctx context.Context, conn *grpc.ClientConn) error {
		response, err := pb.NewAuthClient(conn).AuthStatus(ctx, &pb.AuthStatusRequest{})
		enabled = response.GetEnabled()
		return err // after an error, enabled is false, and apply may turn authentication on again
	})
	return enabled
}

// change makes a call that changes the cluster and is safe to repeat. An error that is listed in done counts as
// success, because it means that an earlier call has taken effect. A temporary failure is wrapped in errAgain.
func (c cluster) change(ctx context.Context, endpoint string, do func(context.Context, *grpc.ClientConn) error,
	done ...error,
) error {
	err := rpctypes.Error(c.call(ctx, endpoint, changeTimeout, do))
	is := func(target error) bool { return errors.Is(err, target) }
	switch {
	case err == nil, slices.ContainsFunc(done, is):
		return nil
	case cli.Unavailable(err), is(rpctypes.ErrUnhealthy), is(rpctypes.ErrNotLeader),
		is(rpctypes.ErrMemberNotEnoughStarted):
		return fmt.Errorf("%w (%w)", errAgain, err)
	}
	return err
}

func (c cluster) enableUsers(ctx context.Context, endpoint string) error {
	const root = clusterdir.Root
	for _, do := range []func(context.Context, clientv3.Auth) error{
		func(ctx context.Context, a clientv3.Auth) error {
			_, err := a.UserAddWithOptions(ctx, root, "", &clientv3.UserAddOptions{NoPassword: true})
			return err
		},
		func(ctx context.Context, a clientv3.Auth) error { _, err := a.RoleAdd(ctx, root); return err },
		func(ctx context.Context, a clientv3.Auth) error {
			_, err := a.UserGrantRole(ctx, root, root)
			return err
		},
		func(ctx context.Context, a clientv3.Auth) error { _, err := a.AuthEnable(ctx); return err },
	} {
		err := c.change(ctx, endpoint, func(ctx context.Context, conn *grpc.ClientConn) error {
			return do(ctx, clientv3.NewAuthFromAuthClient(pb.NewAuthClient(conn), nil))
		}, rpctypes.ErrUserAlreadyExist, rpctypes.ErrRoleAlreadyExist)
		if err != nil {
			return err
		}
	}
	return nil
}

func (c cluster) addLearner(ctx context.Context, endpoint, peerURL string) error {
	return c.change(ctx, endpoint, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewClusterClient(conn).MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{peerURL}, IsLearner: true})
		return err
	}, rpctypes.ErrPeerURLExist)
}

func (c cluster) remove(ctx context.Context, endpoint string, id uint64) error {
	return c.change(ctx, endpoint, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewClusterClient(conn).MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return err
	}, rpctypes.ErrMemberNotFound)
}

// handOver transfers leadership to the member with the ID to. It does nothing if the member at endpoint is not the
// leader.
func (c cluster) handOver(ctx context.Context, endpoint string, to uint64) error {
	return c.change(ctx, endpoint, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: to})
		return err
	}, rpctypes.ErrNotLeader)
}
