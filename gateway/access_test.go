package gateway

import (
	"net/http"
	"strings"
	"testing"
)

// askAs sends a GET with a Host and an Origin, and gives the head of the answer.
func askAs(t *testing.T, addr, path, host, origin string) (int, http.Header) {
	t.Helper()
	return askWith(t, http.MethodGet, "http://"+addr+path, host, "Origin: "+origin)
}

// askWith leaves out the headers without a value.
func askWith(t *testing.T, method, url, host string, headers ...string) (int, http.Header) {
	t.Helper()
	q, err := http.NewRequestWithContext(within(t), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	q.Host = host
	for _, header := range headers {
		if name, value, _ := strings.Cut(header, ": "); value != "" {
			q.Header.Set(name, value)
		}
	}
	got, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	got.Body.Close()
	return got.StatusCode, got.Header
}

func TestAccess_PagesAnswerListedHostsOnly(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.Hosts = []string{"good.example"} })
	for _, path := range []string{"/health", "/metrics", "/version", "/debug/actors", "/nothing", "/v3/kv/range"} {
		if got, _ := askAs(t, e.addr, path, "evil.example:2379", ""); got != http.StatusMisdirectedRequest {
			t.Errorf("%s for another host: %d", path, got)
		}
		if got, _ := askAs(t, e.addr, path, "good.example:2379", ""); got == http.StatusMisdirectedRequest {
			t.Errorf("%s for a listed host: %d", path, got)
		}
	}
}

func TestAccess_ListedOriginsReadAnswersButNoDebugPages(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.Origins = []string{"http://a.example:80", "http://b.example:8080"} })
	for origin, allowed := range map[string]bool{"http://a.example": true, "http://b.example:8080": true,
		"http://b.example": false, "https://a.example": false, "": false} {
		_, header := askAs(t, e.addr, "/health", "x", origin)
		got := header.Get("Access-Control-Allow-Origin")
		if allowed && got != origin || !allowed && got != "" {
			t.Errorf("origin %q is told %q", origin, got)
		}
		_, header = askAs(t, e.addr, "/debug/clients", "x", origin)
		if got := header.Get("Access-Control-Allow-Origin"); got != "" {
			t.Errorf("debug page: origin %q is told %q", origin, got)
		}
	}
}

func TestAccess_AStarAmongOthersAllowsAll(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.Hosts, c.Origins = []string{"*", "a"}, []string{"*"} })
	code, header := askAs(t, e.addr, "/health", "anything", "http://a.example")
	if code != http.StatusOK || header.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("%d, %v", code, header)
	}
}

func TestAccess_OtherSitesAreRefused(t *testing.T) {
	const browser, site = "User-Agent: Mozilla/5.0", "Origin: https://site.example"
	const moved = "Origin: http://db.example"
	listed := []string{"https://site.example:443"}
	for name, c := range map[string]struct {
		origins, hosts []string
		request, host  string
		headers        []string
		refused        bool
	}{
		"another site":          {nil, nil, "POST /v3/kv/put", "localhost", []string{site}, true},
		"a sandboxed page":      {nil, nil, "POST /v3/kv/put", "localhost", []string{"Origin: null"}, true},
		"an unlisted site":      {listed, nil, "POST /v3/kv/put", "localhost", []string{moved}, true},
		"a rebound name":        {nil, nil, "POST /v3/kv/put", "db.example", []string{browser, moved}, true},
		"a disguised browser":   {nil, nil, "POST /v3/kv/put", "db.example", []string{moved, "Accept-Language: en"}, true},
		"a rebound debug page":  {nil, nil, "GET /debug/actors", "db.example", []string{browser}, true},
		"a listed site":         {listed, nil, "POST /v3/kv/put", "db.example", []string{browser, site}, false},
		"any site":              {[]string{"*"}, nil, "POST /v3/kv/put", "db.example", []string{browser, site}, false},
		"a local page":          {nil, nil, "POST /v3/kv/put", "localhost", []string{"Origin: http://[::1]:80"}, false},
		"behind a proxy":        {nil, nil, "POST /v3/kv/put", "[::1]", []string{site, "Sec-Fetch-Site: same-origin"}, false},
		"a program":             {nil, nil, "POST /v3/kv/put", "db.example", nil, false},
		"a program with Origin": {nil, nil, "POST /v3/kv/put", "db.example", []string{moved}, false},
		"a browser's name":      {nil, nil, "POST /v3/kv/put", "db.example", []string{browser}, false},
		"PowerShell":            {nil, nil, "GET /debug/actors", "db.example", []string{browser + " PowerShell/7.4"}, false},
		"a monitor":             {nil, nil, "GET /health", "db.example", []string{browser}, false},
		"an address":            {nil, nil, "GET /debug/actors", "192.0.2.1:2379", []string{browser}, false},
		"a listed name":         {nil, []string{"*", "db.example"}, "GET /debug/", "db.example", []string{browser}, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := newReadyEdge(t, func(cfg *Config) { cfg.Origins, cfg.Hosts = c.origins, c.hosts })
			method, path, _ := strings.Cut(c.request, " ")
			got, _ := askWith(t, method, "http://"+e.addr+path, c.host, c.headers...)
			if (got == http.StatusForbidden) != c.refused {
				t.Errorf("status %d", got)
			}
		})
	}
}

func TestAccess_ByDefaultOnlyLocalPagesReadAnswers(t *testing.T) {
	e := newReadyEdge(t, func(*Config) {})
	for origin, want := range map[string]string{"http://localhost:8080": "*", "http://localhost.example": ""} {
		if _, header := askAs(t, e.addr, "/metrics", "x", origin); header.Get("Access-Control-Allow-Origin") != want {
			t.Errorf("origin %q is told %v", origin, header)
		}
	}
}
