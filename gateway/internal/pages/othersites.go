package pages

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Any web page that an operator opens can make the browser send requests to hosts in the operator's network. etcd's
// CORS headers only tell the browser which pages may read a response, and by default all pages may. Even with --cors,
// any page can write to etcd, because a browser sends a simple POST without a preflight request. So a troupe member
// rejects:
//   - A request that can write, if it comes from a page that is neither the member's own nor allowed by --cors. Without
//     --cors, pages on localhost are allowed.
//   - A browser's request for one of dataPaths that reaches a loopback address without TLS, under a host name that is
//     neither localhost nor listed in --host-whitelist. A site that has pointed its own domain at that address (DNS
//     rebinding) would pass for the member's own page. On other addresses the member cannot tell which names are its
//     own, unless --host-whitelist lists them. This check is skipped if --cors allows the request's origin, or is "*".
//
// Programs other than browsers send no Origin, or the member's own origin, so they may use any host name.

// dataPaths are the prefixes of the routes that give access to keys. Only these routes are checked for DNS rebinding,
// because monitoring tools that identify as browsers need the other routes.
var dataPaths = []string{"/v3", "/debug", "/backup"}

// refuseOtherSite returns the error text for a request from another web site, or "" if the request is allowed. host is
// the request's Host header without the port.
func (a Access) refuseOtherSite(r *http.Request, host string) string {
	origin := r.Header.Get("Origin")
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	switch {
	case slices.Contains(a.Origins, "*"), origin != "" && a.originAllowed(origin):
	case !reads && !a.SameOrigin(r):
		return fmt.Sprintf("A web page of %q has sent this request. To allow that, list the site in --cors.", origin)
	case r.TLS == nil && mayBeRebound(r, host) && !slices.Contains(a.Hosts, host):
		return fmt.Sprintf("A browser has reached this member's loopback address under the name %q, which any web site "+
			"could arrange. Use localhost or the address, or list the name in --host-whitelist.", host)
	}
	return ""
}

func mayBeRebound(r *http.Request, host string) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	_, notAnAddress := netip.ParseAddr(strings.Trim(host, "[]"))
	return local != nil && local.IP.IsLoopback() && notAnAddress != nil && !isLocalHost(host) && comesFromBrowser(r) &&
		slices.ContainsFunc(dataPaths, func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) })
}

// comesFromBrowser reports whether a request seems to come from a web browser. The User-Agent alone is not reliable.
// Firefox lets a page replace it, and PowerShell and other programs send one that begins like a browser's. So other
// headers count too. In particular, every browser sends an Origin with a POST.
func comesFromBrowser(r *http.Request) bool {
	if r.Method == http.MethodPost && r.Header["Origin"] == nil {
		return false
	}
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") && !strings.Contains(r.UserAgent(), "PowerShell/") ||
		r.Header["Origin"] != nil && r.Header["Accept-Language"] != nil
}

func isLocalPage(origin string) bool {
	u, err := url.Parse(origin)
	return err == nil && isLocalHost(u.Hostname())
}

func isLocalHost(host string) bool {
	host = strings.ToLower(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || net.ParseIP(host).IsLoopback()
}
