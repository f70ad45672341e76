//go:build compat

package debugpage

import (
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
)

func TestAuth_Chromium(t *testing.T) {
	t.Parallel()
	s := startSecured(t, nil)
	t.Run("Chromium loses root", func(t *testing.T) {
		proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", s.Endpoint()
			r.Out.SetBasicAuth("root", password)
			if r.In.URL.RawQuery != "" { // a poll
				r.Out.SetBasicAuth("guest", password)
			}
		}})
		defer proxy.Close()
		if !strings.Contains(findBrowser(t).dom(t, proxy.URL+"/debug/clients"), ">reload to sign in as root<") {
			t.Error("the page does not say why it has stopped")
		}
	})
	t.Run("Chromium", func(t *testing.T) {
		dom := findBrowser(t).dom(t, strings.Replace(s.URL, "//", "//admin:"+password+"@", 1)+"/debug/actors")
		if !strings.Contains(dom, `class="live on"`) {
			t.Error("the page does not refresh itself")
		}
		if n := s.audited(t, "login", "admin"); n != 1 {
			t.Errorf("%d password checks", n)
		}
	})
}
