package console

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/proto/bytesize"
)

const (
	// listBudget is how long a page may spend on building a list. After that, the page shows what it has, and offers to
	// load more.
	listBudget = time.Second
	// formBytesMax limits a request's body. It is large enough for a percent-encoded value of 10 MiB.
	formBytesMax = 32 << 20
)

//go:embed web
var files embed.FS

// templates returns the console's HTML templates. They are parsed on first use, so that other troupectl commands need
// not wait for that.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"name": nameMarkup, "typeable": typeable, "lower": strings.ToLower, "size": bytesize.Format, "count": countOf,
		"keyLink": keyLink, "folderLink": folderLink, "lockLink": lockLink, "leaseLink": leaseLink, "linkTo": linkTo,
		"namedLikeLock": namedLikeLock, "marked": excerptMarkup,
	}).ParseFS(files, "web/*.html"))
})

func countOf(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Comma(n) + " " + noun
}

func (c *console) routes() http.Handler {
	mux := http.NewServeMux()
	for _, name := range []string{"console.css", "console.js", "icon.svg"} {
		mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "private, max-age=86400") // each start of the console gives the file a new URL
			http.ServeFileFS(w, r, files, "web/"+name)
		})
	}
	handle := func(pattern, section string, steps ...func(*visit) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, section, steps) })
	}
	connect := (*visit).connect
	quorum := (*visit).needQuorum
	write := (*visit).needWriteFlag
	handle("GET /{$}", "Keys", (*visit).start)
	handle("GET /browse", "Keys", connect, (*visit).browse)
	handle("GET /jump", "Keys", (*visit).jump)
	handle("GET /keys", "Keys", connect, (*visit).folder)
	handle("GET /key", "Keys", connect, (*visit).key)
	handle("GET /find", "Keys", connect, (*visit).find)
	handle("GET /match", "Keys", connect, (*visit).openMatch)
	handle("GET /download", "Keys", connect, (*visit).download)
	handle("GET /deleted", "Keys", connect, quorum, (*visit).findDeleted)
	handle("GET /changes", "Keys", connect, quorum, (*visit).folderChanges)
	handle("GET /since", "Keys", (*visit).changesSince)
	handle("GET /diffs", "Keys", connect, (*visit).diffs)
	handle("GET /live", "Keys", (*visit).live)
	handle("GET /change", "Keys", write, connect, quorum, (*visit).changeForm)
	handle("POST /change", "Keys", write, connect, quorum, (*visit).submitChange)
	handle("GET /leases", "Leases", connect, quorum, (*visit).leases)
	handle("GET /lease", "Leases", connect, quorum, (*visit).lease)
	handle("GET /remaining", "Leases", connect, quorum, (*visit).remaining)
	handle("GET /lock", "Leases", connect, (*visit).lock)
	handle("GET /members", "Members", (*visit).members)
	handle("GET /doctor", "Doctor", (*visit).doctorForm)
	handle("POST /doctor", "Doctor", (*visit).examine)
	return mux
}

// visit is the state of one HTTP request to the console. Its fields and methods are exported where the templates use
// them.
type visit struct {
	*console
	ctx context.Context
	w   http.ResponseWriter
	r   *http.Request

	Section, Title string
	// Here is the request's URL. Revision is the value of its parameter "rev", and is 0 if the page shows the current
	// data.
	Here     link
	Revision int64
	// Gone is a revision that the user has asked for but that is compacted, or 0. The page shows data that still exists
	// instead, with a notice about this revision.
	Gone   int64
	Source cluster.Source
	// LacksQuorum is true if the page needs a quorum and Source has none. The page then shows no data from Source.
	LacksQuorum bool
	Crumbs      []label
	// Live is the URL of the websocket with the page's updates, or "" if the page has none. Polls makes the browser update
	// the page by fetching it again instead.
	Live  string
	Polls bool
}

// serve handles a request by running its steps in order. The last step writes the response. If a step fails, serve
// skips the remaining steps and responds with a fallback page or an error.
func (c *console) serve(w http.ResponseWriter, r *http.Request, section string, steps []func(*visit) error) {
	r.Body = http.MaxBytesReader(w, r.Body, formBytesMax)
	v := &visit{console: c, ctx: r.Context(), w: w, r: r, Section: section, Title: section}
	v.Here = link{strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query()}
	v.Gone, _ = v.revisionIn("gone") // an invalid value only suppresses the notice
	v.Here = v.Here.Without("gone")
	var err error
	v.Revision, err = v.revisionIn("rev")
	if invalid := r.ParseForm(); invalid != nil {
		err = badInput("The request cannot be read: " + invalid.Error() + ".")
	}
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i](v)
	}
	if err := v.detour(err); err != nil {
		v.fail(err)
	}
}

func (v *visit) connect() (err error) {
	v.Source, err = v.cluster.Source(v.ctx)
	if err == nil && v.writable {
		v.cluster.LearnRights(v.ctx) // Writable uses only the cached permissions
	}
	return err
}

func (v *visit) needQuorum() error {
	v.LacksQuorum = v.Source.Alone != ""
	if v.LacksQuorum {
		return &problem{status: http.StatusServiceUnavailable, Sentence: "This needs a quorum. " + v.Source.Trouble()}
	}
	return nil
}

// revisionIn parses the named URL parameter as a revision. It returns 0 if the parameter is missing.
func (v *visit) revisionIn(name string) (int64, error) {
	text := strings.TrimSpace(v.Here.Get(name))
	revision, err := strconv.ParseInt(text, 10, 64)
	if text != "" && (err != nil || revision < 0) {
		return 0, badInput(fmt.Sprintf("A revision is a whole number, which %q is not.", text))
	}
	return revision, nil
}

// pinned returns the revision at which a page reads, or 0 for the current data. Two URL parameters can set the
// revision, and "at" takes precedence:
//   - "rev" is the revision that the user has chosen. The page's links pass it on.
//   - "at" only keeps a row, or a later page of a list, consistent with what the user saw before. The page's links lead
//     to the current data.
func (v *visit) pinned() (int64, error) {
	at, err := v.revisionIn("at")
	return cmp.Or(at, v.Revision), err
}

func (v *visit) get(key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	return v.Source.Client.Get(ctx, key, v.Source.Options(options...)...)
}

// read returns the key's version at revision, or nil if the key did not exist then. It also returns the cluster's
// current revision.
func (v *visit) read(key string, revision int64) (pair *mvccpb.KeyValue, present int64, err error) {
	if key == "" {
		return nil, 0, badInput("A key cannot be empty.")
	}
	r, err := v.get(key, clientv3.WithRev(revision))
	if err != nil {
		return nil, 0, err
	}
	if len(r.Kvs) > 0 {
		pair = r.Kvs[0]
	}
	return pair, r.Header.Revision, nil
}

// Sections returns the entries of the main menu.
func (*visit) Sections() []string { return []string{"Keys", "Leases", "Members", "Doctor"} }

// Endpoint returns the first of --endpoints. The page header shows it, so that the user can tell the consoles of
// several clusters apart.
func (v *visit) Endpoint() string { return v.env.Endpoints()[0] }

// User returns the user name in the console's credentials, or "" if they contain none.
func (v *visit) User() string { return v.env.UserName() }

// Time returns the current time, which the page shows as the time at which it was rendered.
func (*visit) Time() string { return time.Now().UTC().Format("15:04:05 UTC") }

// render responds with the named template. The template gets the visit as .Page, and view as .View.
func render[View any](v *visit, status int, name string, view View) error {
	var body bytes.Buffer
	err := templates().ExecuteTemplate(&body, name, struct {
		Page *visit
		View View
	}{v, view})
	if err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = body.WriteTo(v.w) // the write fails only if the browser has disconnected
	return nil
}

// redirect responds with a redirect to a relative location. It does not use http.Redirect, which would resolve the
// location against the request's path, from which the access token has already been stripped.
func (v *visit) redirect(to link) {
	if to.Get("gone") == "" {
		to = to.At("gone", v.Gone)
	}
	v.w.Header().Set("Location", to.String())
	v.w.WriteHeader(http.StatusSeeOther)
}
