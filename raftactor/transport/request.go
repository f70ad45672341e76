package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/proto/etcdversion"
)

const logRequestFailed = "request to remote peer failed"

// request is a stream, pipeline or snapshot request to a peer.
type request struct {
	via          roundTripper
	method, path string
	contentType  string
	body         io.Reader
	// status is the HTTP status that means success. After a success, read is called with the response body, if read is
	// set.
	status int
	read   func(io.Reader)
}

// do makes one attempt at the peer's current URL. On failure it logs the cause and selects the next URL.
func (p *peer) do(ctx context.Context, r request) error {
	base := p.urls.current()
	err := p.roundTrip(ctx, base, r)
	if err == nil || ctx.Err() != nil && !errors.Is(context.Cause(ctx), errNoResponse) {
		return err
	}
	if !errors.Is(err, errUnknownSender) {
		p.urls.failed(base)
		p.noteBlocker(base, err)
		p.logFailure(base, err)
	}
	if errors.Is(err, errRemoved) && p.t.cfg.Removed != nil {
		p.t.removed.Do(func() { p.t.cfg.Removed(p.id, errors.Is(err, errForcedOut)) })
	}
	return err
}

func (p *peer) roundTrip(ctx context.Context, base string, r request) error {
	if base == "" {
		return errNoURL
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, base+r.path, r.body)
	if err != nil {
		return err
	}
	cfg := &p.t.cfg
	req.Header.Set(headerFrom, cfg.Member.String())
	req.Header.Set(headerTo, p.id.String())
	req.Header.Set(headerCluster, cfg.Cluster.String())
	req.Header.Set(headerVersion, cfg.Version)
	req.Header.Set(headerMinVersion, minClusterVersion)
	req.Header.Set(headerPeerURLs, strings.Join(cfg.PeerURLs, ","))
	if r.contentType != "" {
		req.Header.Set("Content-Type", r.contentType)
	}
	resp, err := r.via.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.Header.Get(headerCluster) == cfg.Cluster.String() {
		p.blocker.Store(nil)
	}
	if resp.StatusCode != r.status || resp.Header.Get(headerCluster) != cfg.Cluster.String() {
		defer time.AfterFunc(cfg.ReadTimeout, cancel).Stop()
		return p.responseError(resp)
	}
	if err := etcdversion.CheckPeer(resp.Header.Get(headerVersion)); err != nil {
		return err
	}
	p.warnOfOldRelease(resp.Header.Get(headerVersion))
	if r.read != nil {
		isTroupe := resp.Header.Get(headerTroupe) != ""
		p.isTroupe.Store(isTroupe)
		if !isTroupe {
			p.etcdStreams.Add(1)
			defer p.etcdStreams.Add(-1)
		}
		r.read(resp.Body)
	}
	return nil
}

// warnOfOldRelease logs a warning if the peer runs an etcd release older than the minimum. The peer is not rejected,
// because that could cost a running cluster its quorum.
func (p *peer) warnOfOldRelease(version string) {
	minimum, older := etcdversion.MinimumRelease(version)
	if !older {
		return
	}
	p.log.problem("release").Str("remote-peer-server-version", version).Str("minimum-version", minimum).
		Str("hint", "upgrade that member to the minimum version, then compare the hashes with `troupectl doctor`").
		Msg("remote peer runs an etcd release that applies some requests differently; the members can diverge")
}

// foreignClusterError holds the cluster ID of a peer that is not in our cluster.
type foreignClusterError string

func (foreignClusterError) Error() string { return errCluster.Error() }

func (p *peer) responseError(resp *http.Response) error {
	switch cluster := resp.Header.Get(headerCluster); cluster {
	case p.t.cfg.Cluster.String():
	case "":
		return fmt.Errorf("status %d without %s: the answer is not from a peer port", resp.StatusCode, headerCluster)
	default:
		return foreignClusterError(cluster)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, replyBytesMax))
	if err != nil {
		return fmt.Errorf("read response with status %d: %w", resp.StatusCode, err)
	}
	text := strings.TrimSpace(string(body))
	switch {
	case text == errForcedSender.Error():
		return errForcedOut
	// etcd also responds with 403 to a message for another ID, as happens when a new member takes over a URL.
	case resp.StatusCode == http.StatusGone,
		resp.StatusCode == http.StatusForbidden && !strings.Contains(text, "mismatch"):
		return errRemoved
	case resp.StatusCode == http.StatusNotFound:
		return errUnknownSender
	case text == errVersion.Error():
		return errVersion
	}
	return fmt.Errorf("status %d: %q", resp.StatusCode, text)
}

func (p *peer) logFailure(base string, err error) {
	const ignored = "request sent was ignored by remote peer due to "
	var (
		lookup  *net.DNSError
		foreign foreignClusterError
	)
	switch {
	case errors.As(err, &lookup):
		p.log.problem("lookup").Str("remote-peer-url", base).Str("host", lookup.Name).Err(err).
			Msg("failed to resolve host name of remote peer; retrying")
	case errors.As(err, &foreign):
		p.log.problem("cluster").Str("remote-peer-url", base).Str("remote-peer-cluster-id", string(foreign)).
			Stringer("local-member-cluster-id", p.t.cfg.Cluster).Err(err).Str("hint", adviceCluster).
			Msg(ignored + "cluster ID mismatch")
		// Cardano's Hydra searches the log for etcd's message at this level, so log that too. This line has no "error"
		// field, because some scripts delete the data directory when they find the mismatch in that field.
		p.log.event(zerolog.ErrorLevel, "cluster as etcd", 1).Str("remote-peer-url", base).
			Str("remote-peer-cluster-id", string(foreign)).Stringer("local-member-cluster-id", p.t.cfg.Cluster).
			Msg("request sent was ignored due to cluster ID mismatch")
	case errors.Is(err, errVersion):
		p.log.problem("version").Str("remote-peer-url", base).Err(err).Msg(ignored + "server version incompatibility")
	case errors.Is(err, errRemoved):
		p.log.problem("removed").Str("remote-peer-url", base).Err(err).Msg(ignored + "removal of this member")
	case isAlert(err):
		p.log.problem("alert").Str("remote-peer-url", base).Err(err).Str("hint", adviceCertificate).Msg(logRequestFailed)
	default:
		p.log.problem("request").Str("remote-peer-url", base).Err(describeClose(err)).Msg(logRequestFailed)
	}
}
