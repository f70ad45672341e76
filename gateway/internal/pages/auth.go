package pages

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"troupe/actors"
	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/usage"
)

const (
	// rootCheckInterval is how often a running debug request checks that its caller still has the root role.
	rootCheckInterval = time.Second
	// rootCheckTimeout limits one check for the root role. A check may wait for a password to be verified, or for this
	// member to apply the login that issued a token.
	rootCheckTimeout = 30 * time.Second
)

// Guard decides who may use the debug pages, and audits its denials.
type Guard interface {
	// Enabled reports whether authentication is enabled.
	Enabled() bool
	// RequireRoot checks the token or certificate in the context of a gRPC call.
	RequireRoot(ctx context.Context, operation string) error
	// RequireRootLogin checks a user name and password.
	RequireRootLogin(ctx context.Context, operation, name, password string) error
	// Record writes to the audit log.
	Record(audit.Record)
	// RecordMaintenance writes a permitted request to the audit log. login is the request's HTTP Basic user, or "".
	RecordMaintenance(ctx context.Context, operation, login string)
	// Denials returns each client's last denial, and the present policy.
	Denials() ([]usage.Denial, *authactor.Policy)
}

// publicRoutes are the first path segments of the routes that do not need the root role. Calls under /v3/ are checked
// individually by package guard.
var publicRoutes = []string{"health", "livez", "readyz", "metrics", "version", "v3"}

// linkableRoutes are cheap and change nothing, so other sites may link to them.
var linkableRoutes = []string{"/{$}", "/debug", "/debug/{$}", "/debug/cluster", "/debug/actors", "/debug/clients"}

// IsEtcdDebugRoute reports whether etcd serves this debug route on its client port without authentication. Monitoring
// tools rely on that. None of these routes shows a key, a user or a password.
func IsEtcdDebugRoute(route string) bool {
	return route == "/debug/vars" || strings.HasPrefix(route, "/debug/pprof/")
}

// Restrict requires the root role for all routes of mux but the public ones, while authentication is enabled.
func (p *Pages) Restrict(mux *http.ServeMux) http.Handler {
	return p.RestrictExcept(mux, func(string) bool { return false })
}

// RestrictExcept is like Restrict, but the routes for which open returns true need no user either. While authentication
// is enabled, cross-origin requests for those routes are still rejected.
func (p *Pages) RestrictExcept(mux *http.ServeMux, open func(route string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, route := mux.Handler(r) // route is "" if no pattern matches
		first, _, _ := strings.Cut(strings.TrimPrefix(route, "/"), "/")
		if route == "" || slices.Contains(publicRoutes, first) {
			mux.ServeHTTP(w, r)
			return
		}
		if p.cfg.Guard.Enabled() && isCrossOrigin(r) && !slices.Contains(linkableRoutes, route) {
			const reason = "this page cannot be requested from another site"
			p.cfg.Guard.Record(audit.Record{Kind: audit.Denial, Remote: r.RemoteAddr, Operation: route, Error: reason,
				Unprivileged: true})
			http.Error(w, reason, http.StatusForbidden)
			return
		}
		if open(route) {
			mux.ServeHTTP(w, r)
			return
		}
		ctx, stop, err := whilePermitted(r.Context(), func(ctx context.Context) error {
			if name, password, ok := r.BasicAuth(); ok {
				return p.cfg.Guard.RequireRootLogin(ctx, route, name, password)
			}
			return p.cfg.Guard.RequireRoot(withCredentials(ctx, r), route)
		})
		if err != nil {
			p.refuse(w, r, err)
			return
		}
		defer stop()
		w.Header().Set("Cache-Control", "no-store")
		mux.ServeHTTP(w, r.WithContext(ctx))
	})
}

// whilePermitted runs check once, and returns its error if it fails. Otherwise it repeats check periodically until stop
// is called, and cancels the returned context if check fails.
func whilePermitted(parent context.Context, check func(context.Context) error) (
	ctx context.Context, stop func(), err error) {
	ctx, cancel := context.WithCancelCause(parent)
	bounded := func() error {
		ctx, cancel := context.WithTimeout(ctx, rootCheckTimeout)
		defer cancel()
		return check(ctx)
	}
	if err := bounded(); err != nil {
		cancel(err)
		return nil, nil, err
	}
	go func() {
		for actors.Pause(ctx, rootCheckInterval) == nil {
			if err := bounded(); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }, nil
}

// withCredentials returns a context that carries an HTTP request's token and certificate in the same way as the context
// of a gRPC call.
func withCredentials(ctx context.Context, r *http.Request) context.Context {
	if token := r.Header.Get("Authorization"); token != "" {
		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(rpctypes.TokenFieldNameSwagger, token))
	}
	if remote, ok := peer.FromContext(ctx); ok && r.TLS != nil {
		ctx = peer.NewContext(ctx, &peer.Peer{Addr: remote.Addr, AuthInfo: credentials.TLSInfo{State: *r.TLS}})
	}
	return ctx
}

// refuse responds to a request that has failed the check for the root role. A browser gets 401 instead of 403, because
// after a 403 it would not prompt for another user.
func (p *Pages) refuse(w http.ResponseWriter, r *http.Request, err error) {
	code := http.StatusServiceUnavailable
	switch {
	case errors.Is(err, authactor.ErrPermissionDenied) && !isBrowser(r):
		code = http.StatusForbidden
	case rpcerr.IsDenial(err), errors.Is(err, authactor.ErrAuthFailed):
		code = http.StatusUnauthorized
		w.Header().Set("WWW-Authenticate", `Basic realm="troupe", charset="UTF-8"`)
	case errors.Is(err, authactor.ErrTooManyLogins):
		code = http.StatusTooManyRequests
	}
	http.Error(w, "this page needs a user with the root role: "+status.Convert(rpcerr.Status(err)).Message(), code)
}
