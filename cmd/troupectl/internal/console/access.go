package console

import (
	"crypto/subtle"
	"net/http"
	"net/url"
	"strings"
)

// The console's own pages and the members' debug pages, which the console relays, need different browser origins. They
// must also share one port, so that a single "ssh -L" tunnel carries both. So they use different host names. The port
// in a request's Host header is not checked, because a tunnel may begin at any local port.
const (
	consoleHost = "127.0.0.1"
	relayHost   = "localhost"
)

var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; " +
		"img-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
	"Cache-Control":                "no-store",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
}

// site is a handler that requires a secret token as the first segment of the URL's path. The token is not kept in a
// cookie, because a browser would send the cookie to every port of the host.
type site struct {
	token   string
	handler http.Handler
}

// sites maps each allowed host name to its site. A request with any other name in its Host header is rejected, because
// an attacker's domain can be made to resolve to the loopback address (DNS rebinding).
type sites map[string]site

func (s sites) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range securityHeaders {
		w.Header().Set(name, value)
	}
	site, known := s[(&url.URL{Host: r.Host}).Hostname()]
	token, _, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case !known || subtle.ConstantTimeCompare([]byte(token), []byte(site.token)) != 1 || !fromOwnOrigin(r):
		http.Error(w, "Open the link exactly as it was printed. Each start prints a new one.", http.StatusForbidden)
	case !hasSlash:
		http.Redirect(w, r, "/"+token+"/", http.StatusSeeOther)
	default:
		http.StripPrefix("/"+token, site.handler).ServeHTTP(w, r)
	}
}

// fromOwnOrigin reports whether a request is allowed, given its origin. A page from another origin may only navigate to
// a page of this server with GET, and cannot read the response. Every other cross-origin request is rejected.
func fromOwnOrigin(r *http.Request) bool {
	if origin := r.Header.Get("Origin"); origin != "" || r.Method != http.MethodGet {
		return origin == "http://"+r.Host
	}
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return true
	}
	return r.Header.Get("Sec-Fetch-Dest") == "document"
}
