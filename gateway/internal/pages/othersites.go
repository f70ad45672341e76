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

// A browser lends its place in the network to every page that it shows. etcd only tells it which pages may read the
// response, and by default all may. Even with --cors, any page can write, because a browser sends a simple POST without
// asking first. So a member refuses:
//
//   - a request that can write, if it comes from a page that is neither the member's own nor allowed;
//   - a browser that reaches a loopback address under a name other than localhost. A page that has pointed its own name
//     there passes for the member's own. At any other address only --host-whitelist can tell the member's names.
//
// Programs send no Origin, or that of the member, so they may use any name.

// dataPaths begin the routes that reach keys. Monitors that pose as browsers need only the others.
var dataPaths = []string{"/v3", "/debug", "/backup"}

// refuseOtherSite returns the text of the refusal, or "". host is the request's, without the port.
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

// comesFromBrowser does not rely on the User-Agent alone, which Firefox lets a page replace. PowerShell's begins
// like a browser's, and so do those of other programs. But every browser sends an Origin with a POST.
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
