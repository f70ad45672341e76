package transport

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/proto/rawsocket"
)

const logRejectedMessage = "rejected Raft message"

// refusal is the error response to a request.
type refusal struct {
	status int
	err    error
	// message is the text of the log line. It is a constant.
	message string
}

// Serve handles the raft paths on l, and passes all other requests to api, which may be nil. It closes l, and returns
// nil after Stop. It may be called for several listeners.
func (t *Transport) Serve(l net.Listener, api http.Handler) error {
	if api == nil {
		api = http.NotFoundHandler()
	}
	server := &http.Server{
		Handler:        t.routes(api),
		ReadTimeout:    requestTimeoutFactor * t.cfg.ReadTimeout,
		WriteTimeout:   responseTimeout,
		IdleTimeout:    serverIdleTimeout,
		MaxHeaderBytes: headerBytesMax,
		BaseContext:    func(net.Listener) context.Context { return t.ctx },
		ConnState:      t.limitConnections,
		ErrorLog:       log.New(serverErrors{t.log}, "", 0),
	}
	t.mu.Lock()
	if t.stopped {
		t.mu.Unlock()
		l.Close()
		return nil
	}
	t.servers = append(t.servers, server)
	t.mu.Unlock()
	if err := server.Serve(rawsocket.Listener{Listener: l}); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve peers on %s: %w", l.Addr(), err)
	}
	return nil
}

func (t *Transport) limitConnections(conn net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		if t.connections.Add(1) > connectionsMax {
			t.log.problem("connections").Int("limit", connectionsMax).Msg("rejected peer connection; too many are open")
			conn.Close()
		}
	case http.StateHijacked, http.StateClosed:
		t.connections.Add(-1)
	}
}

func (t *Transport) routes(api http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == pathPipeline:
			t.serveRaft(w, r, http.MethodPost, t.servePipeline)
		case path == pathSnapshot:
			t.serveRaft(w, r, http.MethodPost, t.serveSnapshot)
		case strings.HasPrefix(path, pathStream):
			t.serveRaft(w, r, http.MethodGet, t.serveStream)
		case path == pathProbing:
			serveProbe(w)
		default:
			api.ServeHTTP(w, r)
		}
	}
}

// serveRaft makes the checks that all raft requests share, in etcd's order, and then calls serve.
func (t *Transport) serveRaft(
	w http.ResponseWriter, r *http.Request, method string, serve func(http.ResponseWriter, *http.Request) *refusal,
) {
	// etcd ignores the status of a stream response that lacks the version.
	w.Header().Set(headerVersion, t.cfg.Version)
	w.Header().Set(headerCluster, t.cfg.Cluster.String())
	var refused *refusal
	switch {
	case r.Method != method:
		w.Header().Set("Allow", method)
		http.Error(w, http.StatusText(http.StatusMethodNotAllowed), http.StatusMethodNotAllowed)
	case !compatible(t.version, r.Header):
		refused = &refusal{http.StatusPreconditionFailed, errVersion, "failed version compatibility check"}
	case r.Header.Get(headerCluster) != t.cfg.Cluster.String():
		refused = &refusal{http.StatusPreconditionFailed, errCluster, "request cluster ID mismatch"}
		t.reportOtherCluster(r.Header)
	case !t.beginTask():
		http.Error(w, errStopped.Error(), http.StatusServiceUnavailable)
	default:
		defer t.tasks.Done()
		refused = serve(w, r)
		if refused != nil && method == http.MethodPost {
			t.receivedFrom(parseID(r.Header.Get(headerFrom))).failures.Inc()
		}
	}
	if refused != nil {
		t.refuse(w, r, refused)
	}
}

func (t *Transport) refuse(w http.ResponseWriter, r *http.Request, refused *refusal) {
	header := func(name string) string { return fmt.Sprintf("%.64s", r.Header.Get(name)) }
	// The log field for the error is named "reason" and not "error". Bitnami's start script deletes the data directory
	// of a member that logs "error":"cluster ID mismatch", but here it is the sender of the request that was rejected.
	line := t.log.problem(refused.message)
	if errors.Is(refused.err, errCluster) {
		line = line.Str("remote-peer-url", fmt.Sprintf("%.256s", r.Header.Get(headerPeerURLs))).Str("hint", adviceCluster)
	}
	t.peer(parseID(r.Header.Get(headerFrom))).addName("remote-peer-name", line).
		AnErr("reason", refused.err).Str("remote-addr", r.RemoteAddr).
		Str("remote-peer-id", header(headerFrom)).Str("remote-peer-server-version", header(headerVersion)).
		Str("remote-peer-cluster-id", header(headerCluster)).Stringer("local-member-cluster-id", t.cfg.Cluster).
		Msg(refused.message)
	http.Error(w, refused.err.Error(), refused.status)
}

func (t *Transport) removalOf(sender proto.MemberID) error {
	if slices.Contains(t.cfg.ForcedOut, sender) {
		return errForcedSender
	}
	return errRemovedSender
}

// rejectMessage returns the response to a raft message that was not accepted. The status is 403, which makes the
// sender shut down, only if the sender itself was removed. It is not 403 if the sender merely forwards a removed
// member's message.
func (t *Transport) rejectMessage(sender proto.MemberID, err error) *refusal {
	switch {
	case t.isRemoved(sender):
		return &refusal{http.StatusForbidden, t.removalOf(sender), logRejectedMessage + " from removed member"}
	case errors.Is(err, errRecipient):
		return &refusal{http.StatusPreconditionFailed, err, logRejectedMessage + " for another member"}
	}
	return &refusal{http.StatusBadRequest, err, logRejectedMessage}
}

// serverErrors passes the log output of net/http to the server log.
type serverErrors struct{ log *limitedLog }

func (e serverErrors) Write(line []byte) (int, error) {
	e.log.problem("http").Str("error", strings.TrimSpace(string(line))).Msg("peer HTTP server error")
	return len(line), nil
}
