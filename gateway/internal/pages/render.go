package pages

import (
	"bytes"
	"crypto/rand"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"strings"
	"sync"

	"troupe/gateway/internal/clusterview"
	"troupe/proto/bytesize"
)

// files has the HTML templates. Each page includes its style and script in a single response, because whoever debugs a
// member may have no internet access.
//
//go:embed html
var files embed.FS

// templates are parsed on first use, because most processes never serve HTML.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"seconds": formatSeconds, "rate": formatRate, "size": bytesize.Format, "alarms": alarmList, "key": formatKey,
		"message":    func(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }, // without the package
		"navigation": func() []pageLink { return navigation }, "quota": quotaSuffix, "brief": formatBriefly,
	}).ParseFS(files, "html/*.html"))
})

// view is the content of a page. Its exported fields are the JSON form.
type view interface{ writeText(io.Writer) }

// render writes a view in the form that ?format= names. The default is HTML for browsers and text for other clients.
// The title also names the template.
func (p *Pages) render(w http.ResponseWriter, r *http.Request, title string, v view) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	switch format := r.URL.Query().Get("format"); {
	case format == "json":
		writeJSON(w, v)
	case format == "html", format != "text" && isBrowser(r):
		p.renderHTML(w, title, v)
	default:
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		v.writeText(w)
	}
}

func writeJSON(w http.ResponseWriter, v view) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v)
}

func isBrowser(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

// renderHTML writes a view as HTML. The Content-Security-Policy lets the page run only its own script, and load nothing
// from other sites. The template escapes all names.
func (p *Pages) renderHTML(w http.ResponseWriter, title string, v view) {
	nonce, alert := rand.Text(), ""
	if page, ok := v.(*actorsView); ok {
		alert = page.alert()
	}
	var body bytes.Buffer
	if err := templates().ExecuteTemplate(&body, strings.ToLower(title)+".html", struct {
		Nonce, Title, Alert, Member string
		View                        view
	}{nonce, title, alert, clusterview.Name(p.self()), v}); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", fmt.Sprintf("default-src 'none'; script-src 'nonce-%[1]s'; style-src 'nonce-%[1]s'; "+
		"connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'", nonce))
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "no-referrer")
	_, _ = w.Write(body.Bytes())
}
