package console

import (
	"crypto/subtle"
	"net/http"
	"net/url"
	"strings"
)

// The console and the members' pages need different origins, but one port, so that one "ssh -L" carries both. So they
// differ in the host's name. The port in a request is not checked, because a tunnel may begin at any.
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

// site is a handler behind a token, which is the path's first segment. A cookie would go to every port of the host.
type site struct {
	token   string
	handler http.Handler
}

// sites admits requests by their host's name. Any other name may be an attacker's, made to resolve to loopback.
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

// fromOwnOrigin lets another origin do nothing but link to a page, which it cannot read.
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
