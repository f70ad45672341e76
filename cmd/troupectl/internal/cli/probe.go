package cli

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"troupe/proto"
)

// probeTimeoutMin leaves time for a diagnosis when --dial-timeout is very short.
const probeTimeoutMin = 2 * time.Second

// Finding is the state of one endpoint, as Probe has found it. It is also an error, whose text gives the problem and
// advice.
type Finding struct {
	// Reachable means that a member has responded, even if with an error.
	Reachable bool
	// NoQuorum means that the member has no leader, or cannot reach a majority.
	NoQuorum bool
	// DiskStalled means that the member's disk is unresponsive. NoQuorum is then false, because such a member cannot tell
	// whether the cluster has a quorum.
	DiskStalled bool
	// Silent means that the call timed out. BadCertificate means that one side rejected the other's certificate.
	Silent, BadCertificate bool
	// Waiting is the member's own explanation, from /readyz, if it is running but waits before it takes part in a cluster,
	// for example for a repair of its data.
	Waiting string

	endpoint, text string
	// hint is advice about the endpoint's address, which Error appends to text. Cause leaves it out, for callers that give
	// their own advice.
	hint       string
	needsLogin bool
	// behind means that the member cannot keep up with a working cluster, and tells its clients to use another endpoint.
	behind bool
}

// tryElsewhere is the error text with which a member makes clientv3 retry on another endpoint.
const tryElsewhere = "there is no connection available"

// Stale reports whether the member can serve only its local data, and cannot process a login. That is so if it has no
// quorum, has a stalled disk, or cannot keep up with the cluster.
func (f *Finding) Stale() bool { return f.NoQuorum || f.DiskStalled || f.behind }

func (f *Finding) Error() string { return f.Cause() + f.hint }

// Cause returns the same text as Error, without the advice about the endpoint's address.
func (f *Finding) Cause() string { return Text(f.endpoint + ": " + f.text) }

// ExpectDenial returns a context for calls that may be denied without harm, because the command continues anyway.
// `troupectl clients` shows each client's last denial, and members leave the marked calls out of that. Otherwise such a
// call would hide the denial of a real client with the same user or address.
func ExpectDenial(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, proto.ProbeMetadata, "true")
}

// ProbeTimeout returns how long Probe waits for a response.
func (e *Env) ProbeTimeout() time.Duration { return max(e.dialTimeout, probeTimeoutMin) }

// Probe finds out the state of an endpoint, without logging in. It is needed to explain a failure, because clientv3
// retries until its deadline and then reports only that the deadline was exceeded.
func (e *Env) Probe(ctx context.Context, endpoint string) *Finding {
	f := &Finding{endpoint: endpoint}
	config, err := e.configure(ctx, clientv3.Config{Endpoints: []string{endpoint}})
	var client *clientv3.Client
	if err == nil {
		client, err = clientv3.New(clientv3.Config{
			Endpoints: config.Endpoints, TLS: config.TLS, Logger: zap.NewNop(), MaxUnaryRetries: 1,
		})
	}
	if err != nil {
		f.text = err.Error()
		return f
	}
	defer client.Close()
	// Probe often runs because the caller's deadline has just passed.
	caller := withoutDeadline(ctx)
	ctx, cancel := context.WithTimeout(ExpectDenial(caller), e.ProbeTimeout())
	defer cancel()
	maintenance := pb.NewMaintenanceClient(client.ActiveConnection())
	response, err := maintenance.Status(ctx, &pb.StatusRequest{})
	f.Reachable = err == nil || strings.Contains(err.Error(), "etcdserver:") || anonymous(err)
	if f.Reachable {
		_, errLeader := maintenance.Status(clientv3.WithRequireLeader(ctx), &pb.StatusRequest{})
		f.NoQuorum = errors.Is(rpctypes.Error(errLeader), rpctypes.ErrNoLeader) ||
			errLeader != nil && err == nil && response.Leader == 0
		f.behind = status.Convert(errLeader).Message() == tryElsewhere
		f.DiskStalled = DiskStalled(response) || anonymous(err) && f.Stale() && e.failsDiskCheck(caller, config)
		f.NoQuorum = f.NoQuorum && !f.DiskStalled
	}
	f.needsLogin, f.Silent = anonymous(err), status.Code(err) == codes.DeadlineExceeded
	const noQuorum = "no quorum; start or reconnect a majority of the members"
	switch detached := slices.IndexFunc(response.GetErrors(), saysDetached); {
	case detached >= 0:
		f.text = strings.TrimPrefix(response.Errors[detached], "etcdserver: ")
	case f.DiskStalled:
		f.text = "its disk is stalled; use another member, and check the disk and the kernel log of this one"
	case f.NoQuorum && f.needsLogin:
		f.text = noQuorum + " (logging in needs a quorum too, a client certificate does not)"
	case f.NoQuorum:
		f.text = noQuorum + ` ("status" and "get --consistency=s" still work)`
	case f.behind:
		f.text = "it cannot keep up with the cluster; use another member, and look for a full or stalled disk on this " +
			"one, or a slow link"
	case response.GetIsLearner():
		f.text = learnerAdvice
	case f.Reachable:
		f.text = `reachable; try again, raise --command-timeout, or run "troupectl doctor"`
	case f.Silent && notServing(caller, client):
		f.text = "it is running, but serves nothing until it has found a quorum; if a majority of the members runs, " +
			"its log says why it cannot reach them; otherwise start them"
	case f.Silent && e.lookupFails(caller, net.DefaultResolver, endpoint):
		f.text = "its host name could not be resolved in time; check the DNS, the member itself may be healthy"
	case f.Silent:
		f.text = "no answer; the member is starting, stalled or behind a firewall (--dial-timeout waits longer)"
	default:
		e.explainConnection(f, status.Convert(err).Message(), config.TLS != nil)
		if f.hint == "" && !f.BadCertificate { // the port accepted the connection
			e.explainHTTP(caller, f, config)
		}
	}
	return f
}

// DiskStalled reports whether a member's status response, which may be nil, contains the error for an unresponsive
// disk.
func DiskStalled(r *pb.StatusResponse) bool {
	return slices.Contains(r.GetErrors(), proto.DiskStalledText)
}

// failsDiskCheck detects a stalled disk through /readyz/disk. It replaces DiskStalled for a member that returns its
// status only after a login.
func (e *Env) failsDiskCheck(ctx context.Context, config clientv3.Config) bool {
	page := e.failedProbe(ctx, config, "/readyz/disk")
	return page != nil && strings.Contains(page.text(), "disk failed")
}

// failedProbe sends an HTTP GET for path, without credentials, and returns the response if its status is not 200. It
// returns nil after a success, and also if there is no response.
func (e *Env) failedProbe(ctx context.Context, config clientv3.Config, path string) *HTTPError {
	ctx, cancel := context.WithTimeout(ctx, probeTimeoutMin)
	defer cancel()
	_, err := e.fetch(ctx, clientv3.Config{Endpoints: config.Endpoints, TLS: config.TLS}, http.MethodGet, path)
	page, _ := errors.AsType[*HTTPError](err)
	return page
}

// saysDetached reports whether text, an error in a member's status, means that the member's data files were moved or
// deleted while it was running. That text already includes advice.
func saysDetached(text string) bool { return strings.Contains(text, "no longer at their path") }

// notServing reports whether the gRPC health service returns NOT_SERVING. A troupe member responds to that service
// while it is still starting, when its other calls block.
func notServing(ctx context.Context, client *clientv3.Client) bool {
	if client.ActiveConnection().GetState() != connectivity.Ready {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeoutMin)
	defer cancel()
	r, err := healthpb.NewHealthClient(client.ActiveConnection()).Check(ctx, &healthpb.HealthCheckRequest{})
	return err == nil && r.Status == healthpb.HealthCheckResponse_NOT_SERVING
}

// explainHTTP sets f.text for a port that closes gRPC connections but responds to HTTP. A member behaves like that
// while it waits to take part in a cluster. Its /readyz page then begins with "this member ", which distinguishes the
// page from a proxy's error page. A status of 404 or 401 indicates a debug or peer port instead.
func (e *Env) explainHTTP(ctx context.Context, f *Finding, config clientv3.Config) {
	switch page := e.failedProbe(ctx, config, "/readyz"); {
	case page == nil:
	case strings.HasPrefix(page.text(), "this member "):
		f.Waiting = page.text()
		f.text = f.Waiting
	case page.Status == http.StatusNotFound, page.Status == http.StatusUnauthorized:
		f.text = "not a client port: it serves HTTP but not gRPC, as a debug or peer port does"
	}
}

// anonymous reports whether err is etcd's rejection of a call without a user. It matches the text, because etcd reports
// this error with different codes and prefixes.
func anonymous(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "user name is empty")
}

// withoutDeadline returns a context that is not done, with ctx's values, if ctx's deadline has passed. Otherwise it
// returns ctx.
func withoutDeadline(ctx context.Context) context.Context {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// explainConnection fills in f for a failed connection. It matches on the text of cause, because gRPC does not pass on
// the underlying error value.
func (e *Env) explainConnection(f *Finding, cause string, secure bool) {
	check := "; check --endpoints"
	if !slices.Contains(e.endpoints, f.endpoint) { // the endpoint is from the member list
		check = "; check the member's --advertise-client-urls"
	}
	switch _, dial, failed := strings.Cut(cause, "dial "); {
	case strings.Contains(cause, "lookup "), strings.Contains(cause, "produced zero addresses"):
		f.text = "its host name does not resolve" // checked first: "connection refused" here is about the DNS server
		f.hint = check + " and the DNS"
	case strings.Contains(cause, "connection refused"), strings.Contains(cause, "no such file"):
		f.text, f.hint = "nobody is listening", "; start the member, or"+check[1:]
		if f.endpoint == defaultEndpoint && len(e.endpoints) == 1 && !secure && e.user+e.token == "" {
			f.hint = check + `, or start a cluster with "troupe dev"`
		}
	case failed:
		f.text, f.hint = "dial "+strings.TrimRight(dial, `"`), check
	default:
		f.text = e.protocolAdvice(cause, secure)
		f.BadCertificate = strings.Contains(cause, "x509: ") || strings.Contains(cause, "remote error: ")
	}
}

// protocolAdvice explains why a port that accepted the connection could not be used.
func (e *Env) protocolAdvice(cause string, secure bool) string {
	has := func(part string) bool { return strings.Contains(cause, part) }
	from := func(part string) string { return strings.TrimRight(cause[strings.Index(cause, part):], `"`) }
	switch {
	case has("does not look like a TLS handshake"), has("HTTP response to HTTPS"), has("handshake failed: EOF"):
		return "the port does not speak TLS; use an http:// endpoint"
	case has("unknown authority") && e.caFile != "":
		return "its certificate is signed by no CA in --cacert; check that file, or reissue the member's certificate"
	case has("unknown authority"):
		return "its certificate is signed by an unknown authority; pass the cluster's CA with --cacert"
	case has("x509: certificate has expired"):
		return from("x509: ") + "; renew the member's certificate, or check the clock"
	case has("x509: "):
		return from("x509: ") + "; use an address that the certificate names, or reissue it"
	case has("remote error: "):
		return from("remote error: ") + "; pass a client certificate that the member trusts with --cert and --key"
	case secure:
		return "the connection was closed; check that this is a client port with TLS, and that it accepts --cert and --key"
	}
	return "not a plaintext client port; if the member uses TLS, use https:// and --cacert"
}

type diagnosis []*Finding

func (e *Env) diagnose(ctx context.Context) diagnosis {
	found := make(diagnosis, len(e.endpoints))
	Each(e.endpoints, func(i int, endpoint string) { found[i] = e.Probe(ctx, endpoint) })
	return found
}

// Each calls do for all items concurrently and waits.
func Each[T any](items []T, do func(int, T)) {
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { do(i, item) })
	}
	wg.Wait()
}

// Explain returns an error that consists of summary and the state of each endpoint.
func (e *Env) Explain(ctx context.Context, summary string) error {
	return e.diagnose(ctx).explain(summary)
}

func (d diagnosis) explain(summary string) error {
	for _, f := range d {
		summary += "\n  " + f.Error()
	}
	return errors.New(summary)
}
