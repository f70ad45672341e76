package gateway

import (
	"fmt"
	"net/http"
	"slices"
)

// pageLink is an entry of the index.
type pageLink struct {
	Path        string `json:"path"`
	Title       string `json:"title"`
	Description string `json:"description"`
}

// navigation lists the pages that have an HTML form.
var navigation = []pageLink{
	{"/debug/cluster", "Cluster", "Every member's role, version, lag, links, size and alarms"},
	{"/debug/actors", "Actors", "This member's health and mailboxes"},
	{"/debug/clients", "Clients", "Connections, watches and leases"},
	{"/debug/keyspace", "Keyspace", "Space by key prefix; scans all keys"},
}

// serveIndex lists the debug routes that are enabled.
func (s *Server) serveIndex(w http.ResponseWriter, r *http.Request) {
	links := append(slices.Clone(navigation), pageLink{"/debug/vars", "Variables", "Process variables as JSON"})
	if s.cfg.LogLevel != nil {
		links = append(links, pageLink{"/debug/loglevel", "Log level", "The level of the server log"})
	}
	if s.cfg.Profiling {
		links = append(links, pageLink{"/debug/pprof/", "Profiles", "CPU, heap and goroutine profiles"})
	}
	switch formOf(r) {
	case formJSON:
		serveJSON(w, map[string][]pageLink{"pages": links})
	case formHTML:
		s.servePage(w, indexPage, links)
	default:
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		for _, l := range links {
			_, _ = fmt.Fprintf(w, "%-17s%s\n", l.Path, l.Description)
		}
	}
}
