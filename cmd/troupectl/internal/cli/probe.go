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

// Finding is the state of an endpoint. As an error, it names the problem and the remedy.
type Finding struct {
	// Reachable means that a member answered.
	Reachable bool
	// NoQuorum means that the member has no leader, or cannot reach a majority.
	NoQuorum bool
	// DiskStalled means that the member's disk does not answer. It cannot tell whether there is a quorum then.
	DiskStalled bool
	// Silent means that the call timed out, and BadCertificate that one side rejected the other's certificate.
	Silent, BadCertificate bool
	// Waiting is what the member says if it runs but waits to take part in a cluster.
	Waiting string

	endpoint, text string
	// hint follows text. It is about the address, so it does not suit a caller that gives its own advice.
	hint       string
	needsLogin bool
	// behind means that the member sends its clients away although the cluster works.
	behind bool
}

// tryElsewhere is the text by which a member sends a client to another.
const tryElsewhere = "there is no connection available"

// Stale reports whether the member serves only local data, and no logins: it has no quorum, or cannot keep up.
func (f *Finding) Stale() bool { return f.NoQuorum || f.DiskStalled || f.behind }

func (f *Finding) Error() string { return f.Cause() + f.hint }

// Cause is Error without advice about the address.
func (f *Finding) Cause() string { return Text(f.endpoint + ": " + f.text) }

// ExpectDenial marks calls that a command goes on without. Their denials then do not replace that of a real client with
// the same user or address in "troupectl clients".
func ExpectDenial(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, proto.ProbeMetadata, "true")
}

// ProbeTimeout is how long Probe waits for an answer.
func (e *Env) ProbeTimeout() time.Duration { return max(e.dialTimeout, probeTimeoutMin) }

// Probe examines an endpoint without logging in. It is needed because clientv3 retries until its deadline, and then
// reports only the deadline.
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
	// The caller's deadline has often just passed.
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

// DiskStalled reports whether a member's status, which may be nil, says that its disk does not answer.
func DiskStalled(r *pb.StatusResponse) bool {
	return slices.Contains(r.GetErrors(), proto.DiskStalledText)
}

// failsDiskCheck is DiskStalled for a member that tells its status only after a login.
func (e *Env) failsDiskCheck(ctx context.Context, config clientv3.Config) bool {
	page := e.failedProbe(ctx, config, "/readyz/disk")
	return page != nil && strings.Contains(page.text(), "disk failed")
}

// failedProbe returns the answer to a path that needs no login, unless that is none or a success.
func (e *Env) failedProbe(ctx context.Context, config clientv3.Config, path string) *HTTPError {
	ctx, cancel := context.WithTimeout(ctx, probeTimeoutMin)
	defer cancel()
	_, err := e.fetch(ctx, clientv3.Config{Endpoints: config.Endpoints, TLS: config.TLS}, http.MethodGet, path)
	page, _ := errors.AsType[*HTTPError](err)
	return page
}

// saysDetached recognizes the error in the status of a member whose files have vanished. It includes the remedy.
func saysDetached(text string) bool { return strings.Contains(text, "no longer at their path") }

// notServing asks the health service, which troupe answers while it starts and other calls wait.
func notServing(ctx context.Context, client *clientv3.Client) bool {
	if client.ActiveConnection().GetState() != connectivity.Ready {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeoutMin)
	defer cancel()
	r, err := healthpb.NewHealthClient(client.ActiveConnection()).Check(ctx, &healthpb.HealthCheckRequest{})
	return err == nil && r.Status == healthpb.HealthCheckResponse_NOT_SERVING
}

// explainHTTP describes a port that closes gRPC connections, but answers HTTP. A member that waits does so, and its
// first words tell its answer from a proxy's.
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

// anonymous matches the text, because etcd reports this error with different codes and prefixes.
func anonymous(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "user name is empty")
}

// withoutDeadline revives a context whose deadline has passed.
func withoutDeadline(ctx context.Context) context.Context {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// explainConnection describes a failed connection. gRPC passes on only the text of the cause.
func (e *Env) explainConnection(f *Finding, cause string, secure bool) {
	check := "; check --endpoints"
	if !slices.Contains(e.endpoints, f.endpoint) { // it is from the member list
		check = "; check the member's --advertise-client-urls"
	}
	switch _, dial, failed := strings.Cut(cause, "dial "); {
	case strings.Contains(cause, "lookup "), strings.Contains(cause, "produced zero addresses"):
		f.text = "its host name does not resolve" // a refused connection is then the DNS server's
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
