package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"syscall"
)

const (
	opProxy = "proxyconnect" // as in net/http

	adviceCertificate = "check this member's --peer-cert-file against the peer's --peer-trusted-ca-file and allowed " +
		"names; the peer's log has the reason"
	adviceCluster = "the two members hold different clusters: the peer's name leads to the wrong machine, or one of " +
		"them has the wrong volume, or was created or restored with another --initial-cluster or " +
		"--initial-cluster-token. Run `troupectl doctor` on a member that serves, which says what to do with the other"
)

// handshakeError is the failure of an outgoing TLS handshake.
type handshakeError struct{ error }

func (e handshakeError) Unwrap() error { return e.error }

func hasOp(err error, ops ...string) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && slices.Contains(ops, op.Op)
}

// isAlert reports whether the other end has sent a TLS alert.
func isAlert(err error) bool { return hasOp(err, "remote error") }

func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
}

// Blocker returns a text that explains why a running peer cannot communicate with this member, and what to do about it.
// It recognizes another cluster ID, and a certificate or TLS settings that either side rejects. It returns "" if no
// peer has such a problem.
func (t *Transport) Blocker() string {
	peers := t.table.Load().peers
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		if blocker := peers[id].blocker.Load(); blocker != nil {
			return fmt.Sprintf("member %s is running, but %s", cmp.Or(peers[id].knownName(), id.String()), *blocker)
		}
	}
	return ""
}

// noteBlocker updates p.blocker, the text that explains why a running peer cannot communicate with this member. err is
// the error of a failed request to the URL base. An error that suggests that the peer is down clears p.blocker, and an
// inconclusive error leaves it unchanged.
func (p *peer) noteBlocker(base string, err error) {
	foreign, isForeign := errors.AsType[foreignClusterError](err)
	handshake, inHandshake := errors.AsType[handshakeError](err)
	isTLS := strings.HasPrefix(base, "https:") || strings.HasPrefix(base, "unixs:")
	switch {
	case hasOp(err, "dial", opProxy), inHandshake && (closedByPeer(err) || errors.Is(err, context.DeadlineExceeded)):
		p.blocker.Store(nil)
	case isForeign:
		p.blocker.Store(new(fmt.Sprintf("its cluster ID is %.64s, not %s; %s", string(foreign), p.t.cfg.Cluster,
			adviceCluster)))
	// etcd checks the caller's address and the CRL after the handshake, and closes the connection without an alert.
	case isAlert(err), isTLS && closedByPeer(err):
		p.blocker.Store(new("it rejects this member's certificate or TLS settings; " + adviceCertificate))
	case inHandshake:
		p.blocker.Store(new("this member does not accept its certificate or TLS settings: " + handshake.Error()))
	}
}
