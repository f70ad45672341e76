package gateway

import (
	"bytes"
	"crypto/rand"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"strings"

	"troupe/gateway/internal/clusterview"
)

// Each page is one response with style and script inside: whoever debugs a member may have no way to the internet.
var (
	//go:embed debug*.html
	pageFiles embed.FS

	indexPage    = parsePage("Debug", "debugindex.html")
	clusterPage  = parsePage("Cluster", "debugcluster.html")
	actorsPage   = parsePage("Actors", "debugactors.html")
	clientsPage  = parsePage("Clients", "debugclients.html")
	keyspacePage = parsePage("Keyspace", "debugkeyspace.html")
)

// page is what a template gets.
type page struct {
	// Nonce lets exactly this answer's script and style run.
	Nonce string
	// Title selects the entry of the navigation. Member is this member's printable name.
	Title, Member string
	View          any
}

type pageTemplate struct {
	*template.Template
	title string
}

func parsePage(title, file string) pageTemplate {
	return pageTemplate{template.Must(template.New(file).Funcs(template.FuncMap{
		"spell": spell, "rate": perSecond, "size": spellBytes, "message": messageName, "alarms": alarmList,
		"quota": quotaSuffix, "navigation": func() []pageLink { return navigation },
	}).ParseFS(pageFiles, file, "debuglayout.html")), title}
}

// quotaSuffix follows the size of a database.
func quotaSuffix(quota int64) string {
	if quota < 0 {
		return ", no quota"
	}
	return " of " + spellBytes(quota)
}

// servePage writes a page that may load nothing and run nothing but what it brings along. All names in it are escaped
// by the template, and by the script, which only ever sets text.
func (s *Server) servePage(w http.ResponseWriter, t pageTemplate, view any) {
	p := page{Nonce: rand.Text(), Title: t.title, Member: s.cfg.Member.String(), View: view}
	if members := s.cfg.Store.State().Membership; members != nil {
		if m := members.Member(s.cfg.Member); m != nil {
			p.Member = clusterview.Name(m)
		}
	}
	var body bytes.Buffer
	if err := t.Execute(&body, &p); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", fmt.Sprintf("default-src 'none'; script-src 'nonce-%[1]s'; style-src 'nonce-%[1]s'; "+
		"connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'", p.Nonce))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "no-referrer")
	_, _ = w.Write(body.Bytes())
}

// messageName shortens the name of a message type: its package says no more than the actor's name.
func messageName(name string) string {
	return name[strings.LastIndexByte(name, '.')+1:]
}

// spellBytes writes a size for people.
func spellBytes(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	value, unit := float64(n), 0
	for value >= 1024 && unit < len(units)-1 {
		value, unit = value/1024, unit+1
	}
	if unit == 0 || value >= 100 {
		return fmt.Sprintf("%.0f %s", value, units[unit])
	}
	return fmt.Sprintf("%.1f %s", value, units[unit])
}
