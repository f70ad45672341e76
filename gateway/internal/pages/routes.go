package pages

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"slices"

	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// RegisterMetrics adds /metrics and the health probes.
func (p *Pages) RegisterMetrics(mux *http.ServeMux) {
	metrics := promhttp.HandlerFor(p.cfg.Registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	mux.Handle("/metrics", promhttp.InstrumentMetricHandler(p.cfg.Registry, buffered(metrics)))
	for path, probe := range p.probes {
		mux.Handle(path, only(http.MethodGet, probe))
	}
}

// buffered combines the small writes of a long response. net/http would otherwise make a system call for every 4 KiB.
func buffered(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := bufio.NewWriterSize(w, 64<<10)
		next.ServeHTTP(bufferedResponse{w, body}, r)
		_ = body.Flush() // fails only if the client has gone
	})
}

type bufferedResponse struct {
	http.ResponseWriter
	body *bufio.Writer
}

// Write implements http.ResponseWriter.
func (w bufferedResponse) Write(p []byte) (int, error) { return w.body.Write(p) }

// RegisterDebug adds the debug pages. Serve mux through Restrict. Only a debug port may change the log level.
func (p *Pages) RegisterDebug(mux *http.ServeMux, debugPort bool) {
	index := indexView{append(slices.Clone(navigation), pageLink{"/debug/vars", "Variables", "Process variables as JSON"})}
	serveIndex := only(http.MethodGet, func(w http.ResponseWriter, r *http.Request) { p.render(w, r, "Debug", index) })
	mux.Handle("/debug", serveIndex)
	mux.Handle("/debug/{$}", serveIndex)
	mux.Handle("/debug/cluster", only(http.MethodGet, p.serveCluster))
	mux.Handle("/debug/actors", only(http.MethodGet, p.serveActors))
	mux.Handle("/debug/clients", only(http.MethodGet, p.serveClients))
	mux.Handle("/debug/keyspace", only(http.MethodGet, p.serveKeyspace))
	mux.HandleFunc("/debug/vars", serveVars)
	if debugPort {
		mux.Handle("/{$}", http.RedirectHandler("/debug/actors", http.StatusFound))
	}
	if p.cfg.LogLevel != nil {
		index.Pages = append(index.Pages, pageLink{"/debug/loglevel", "Log level", "The level of the server log"})
		mux.Handle("/debug/loglevel", p.serveLogLevel(debugPort))
	}
	if p.cfg.Profiling {
		index.Pages = append(index.Pages, pageLink{"/debug/pprof/", "Profiles", "CPU, heap and goroutine profiles"})
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/cmdline", serveCmdline)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
}

// LeadBrowsers redirects a browser from / to /debug/cluster, which prompts for a password if one is needed. All other
// requests go to next.
func LeadBrowsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" && r.Method == http.MethodGet && isBrowser(r) {
			http.Redirect(w, r, "/debug/cluster", http.StatusFound)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// only returns a handler that rejects every HTTP method except the given one, with the same response as etcd.
func only(method string, next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != method {
			w.Header().Set("Allow", method)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// pageLink is an entry of the index.
type pageLink struct {
	Path        string `json:"path"`
	Title       string `json:"title"`
	Description string `json:"description"`
}

// navigation lists the pages that have an HTML form.
var navigation = []pageLink{
	{"/debug/cluster", "Cluster", "Every member's role, version, lag, links, size and alarms"},
	{"/debug/actors", "Actors", "This member's health, requests and mailboxes"},
	{"/debug/clients", "Clients", "Load by client and key prefix; connections, watches and leases"},
	{"/debug/keyspace", "Keyspace", "Space by key prefix; scans all keys"},
}

// indexView lists the debug routes that are enabled.
type indexView struct {
	Pages []pageLink `json:"pages"`
}

func (v indexView) writeText(w io.Writer) {
	for _, l := range v.Pages {
		_, _ = fmt.Fprintf(w, "%-17s%s\n", l.Path, l.Description)
	}
}
