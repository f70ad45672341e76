// Package relay serves the members' debug pages to a browser that has no credentials of its own.
//
// A page's path is /TOKEN/MEMBER/PAGE. The pages run scripts that come from the member, so they must neither learn the
// console's access token nor share the console's origin. That is why they have no link back to the console.
package relay

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/memberlist"
)

// pageTimeout limits the fetching of one page. It is long enough for the keyspace page, which scans all keys.
const pageTimeout = time.Minute

// policy is the Content-Security-Policy of the relayed pages. The relay sets this header itself, so that no member can
// loosen the policy.
const policy = "default-src 'none'; script-src 'nonce-%[1]s'; style-src 'nonce-%[1]s'; connect-src 'self'; " +
	"img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Pages are the titles of the debug pages that the relay serves. Profiles and the log level are not relayed.
var Pages = []string{"Cluster", "Actors", "Clients", "Keyspace"}

var (
	//go:embed relay.html
	markup    string
	templates = sync.OnceValue(func() *template.Template { return template.Must(template.New("").Parse(markup)) })

	nonceAttribute = regexp.MustCompile(`<style nonce="(\w+)">`)
	// relativeLinks rewrites a page's links so that they lead through the relay. It cannot change an etcd key that a page
	// shows, because the pages escape quotes.
	relativeLinks = strings.NewReplacer(`href="/debug"`, `href="cluster"`, `href="/debug/`, `href="`)
)

// Relay is the HTTP handler for the paths below the relay's access token.
type Relay struct {
	Env     *cli.Env
	Cluster *cluster.Cluster
	// DebugEndpoints are further addresses at which members serve their debug pages, in any order.
	DebugEndpoints []string

	// located maps a member's slug to the endpoint that has last served that member's pages.
	located sync.Map
}

// frame is the template data for what the relay adds to a member's page: the navigation bar or an error message.
type frame struct {
	Nonce, Page, Current string
	Members              []cluster.Member
	Problem              string
}

func (rl *Relay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		http.Error(w, "The members' pages can only be read.", http.StatusMethodNotAllowed)
		return
	}
	f := frame{Nonce: rand.Text(), Members: rl.Cluster.Known()}
	f.Current, f.Page, _ = strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	i := slices.IndexFunc(f.Members, func(m cluster.Member) bool { return m.Slug() == f.Current })
	if i < 0 || !slices.ContainsFunc(Pages, func(title string) bool { return strings.ToLower(title) == f.Page }) {
		http.NotFound(w, r)
		return
	}
	query := r.URL.Query()
	query.Set("format", cmp.Or(query.Get("format"), "html"))
	body, err := rl.fetch(r.Context(), f.Members[i], f.Page, query)
	switch {
	case err != nil:
		f.Problem = cli.Lines(err.Error())
		f.writeHeader(w, http.StatusBadGateway)
		_ = templates().ExecuteTemplate(w, "problem", f) // this fails only if the browser has disconnected
	case query.Get("format") == "html":
		f.writePage(w, string(body))
	case query.Get("format") == "json":
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(body)
	default:
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = w.Write(body)
	}
}

func (f frame) writeHeader(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", fmt.Sprintf(policy, f.Nonce))
	w.WriteHeader(status)
}

// writePage responds with a member's page, after inserting a bar with links to the other members at the top.
func (f frame) writePage(w http.ResponseWriter, page string) {
	if match := nonceAttribute.FindStringSubmatch(page); match != nil {
		f.Nonce = match[1]
	}
	bar := bytes.NewBufferString("<body>")
	if err := templates().ExecuteTemplate(bar, "bar", f); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	f.writeHeader(w, http.StatusOK)
	fmt.Fprint(w, strings.Replace(relativeLinks.Replace(page), "<body>", bar.String(), 1))
}

func (rl *Relay) fetch(ctx context.Context, m cluster.Member, page string, query url.Values) ([]byte, error) {
	if m.IsEtcd() {
		return nil, fmt.Errorf("%s runs %s, which has no such pages", m.Name, m.Release)
	}
	endpoint, err := rl.locate(ctx, m)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	body, err := rl.Env.Get(ctx, endpoint, "/debug/"+page+"?"+query.Encode())
	if err != nil {
		rl.located.Delete(m.Slug())
	}
	return body, err
}

// locate returns the first endpoint at which m, and not some other member, serves its debug pages.
func (rl *Relay) locate(ctx context.Context, m cluster.Member) (string, error) {
	if endpoint, known := rl.located.Load(m.Slug()); known {
		return endpoint.(string), nil
	}
	candidates := slices.Concat(m.Endpoints, rl.DebugEndpoints)
	failures := make([]error, len(candidates))
	ctx, cancel := rl.Env.Timeout(ctx)
	defer cancel()
	cli.Each(candidates, func(i int, endpoint string) {
		failures[i] = rl.identify(ctx, m, endpoint)
		if failures[i] == nil {
			cancel()
		}
	})
	if i := slices.Index(failures, nil); i >= 0 {
		rl.located.Store(m.Slug(), candidates[i])
		return candidates[i], nil
	}
	distinct := memberlist.Distinct(candidates)
	for i, endpoint := range candidates {
		if !slices.Contains(distinct, endpoint) || slices.Index(candidates, endpoint) < i {
			failures[i] = nil // an earlier spelling of this address already reports the failure
		}
	}
	return "", cmp.Or(errors.Join(failures...), errors.New(m.Problem))
}

func (rl *Relay) identify(ctx context.Context, m cluster.Member, endpoint string) error {
	id, err := memberlist.DebugID(ctx, rl.Env, endpoint)
	if refusal, ok := errors.AsType[*cli.HTTPError](err); ok && refusal.Status == http.StatusNotFound {
		return fmt.Errorf("%w; name that URL in --debug-endpoints", err)
	} else if err != nil {
		return err
	}
	if id == m.ID || m.ID == "" && slices.Contains(m.Endpoints, endpoint) {
		return nil
	}
	return fmt.Errorf("%s: another member answers there", endpoint)
}
