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
	// listBudget is the time after which a list stops, and offers more.
	listBudget = time.Second
	// formBytesMax leaves room for a value of 10 MiB in percent-encoding.
	formBytesMax = 32 << 20
)

//go:embed web
var files embed.FS

// templates are parsed on first use, which other commands need not wait for.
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
			w.Header().Set("Cache-Control", "private, max-age=86400") // the URL changes with each start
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

// visit is one request. Its exported fields and methods are for the templates.
type visit struct {
	*console
	ctx context.Context
	w   http.ResponseWriter
	r   *http.Request

	Section, Title string
	// Here is the request's URL, and Revision its parameter "rev", which is 0 for the present.
	Here     link
	Revision int64
	// Gone is a compacted revision that the user has asked for, instead of which the page shows what still exists.
	Gone   int64
	Source cluster.Source
	// LacksQuorum says that the page needs one, and so shows nothing from a Source that is alone.
	LacksQuorum bool
	Crumbs      []label
	// Live is the URL of the page's updates, if it has any. Polls makes the browser fetch the page again instead.
	Live  string
	Polls bool
}

// serve runs the steps of a request. The last one responds, unless a step fails.
func (c *console) serve(w http.ResponseWriter, r *http.Request, section string, steps []func(*visit) error) {
	r.Body = http.MaxBytesReader(w, r.Body, formBytesMax)
	v := &visit{console: c, ctx: r.Context(), w: w, r: r, Section: section, Title: section}
	v.Here = link{strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query()}
	v.Gone, _ = v.revisionIn("gone") // the page does without its notice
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
		v.cluster.LearnRights(v.ctx) // for Writable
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

// revisionIn returns a parameter that is a revision, or 0 if it is missing.
func (v *visit) revisionIn(name string) (int64, error) {
	text := strings.TrimSpace(v.Here.Get(name))
	revision, err := strconv.ParseInt(text, 10, 64)
	if text != "" && (err != nil || revision < 0) {
		return 0, badInput(fmt.Sprintf("A revision is a whole number, which %q is not.", text))
	}
	return revision, nil
}

// pinned returns the revision that a page reads, or 0 for the present. "rev" is the user's choice, which the page's
// links pass on. "at" only keeps a row or a later page from shifting, and its links lead to the present.
func (v *visit) pinned() (int64, error) {
	at, err := v.revisionIn("at")
	return cmp.Or(at, v.Revision), err
}

func (v *visit) get(key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	return v.Source.Client.Get(ctx, key, v.Source.Options(options...)...)
}

// read returns a key as of a revision, or nil if it did not exist, and the cluster's present revision.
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

// Endpoint tells the consoles of several clusters apart.
func (v *visit) Endpoint() string { return v.env.Endpoints()[0] }

// User returns the name of the credentials, if they have one.
func (v *visit) User() string { return v.env.UserName() }

// Time returns when the page was made.
func (*visit) Time() string { return time.Now().UTC().Format("15:04:05 UTC") }

// render responds with a template. It gets the visit as .Page, and the view as .View.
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
	_, _ = body.WriteTo(v.w) // it fails only if the browser has gone
	return nil
}

// redirect keeps the location relative. http.Redirect would resolve it against the path without the token.
func (v *visit) redirect(to link) {
	if to.Get("gone") == "" {
		to = to.At("gone", v.Gone)
	}
	v.w.Header().Set("Location", to.String())
	v.w.WriteHeader(http.StatusSeeOther)
}
