package console

import (
	"errors"
	"net/http"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/search"
	"troupe/cmd/troupectl/internal/values"
)

// matchLines is how many matching lines of one value are shown.
const matchLines = 3

// findView is the data of one page of search results. The page's URL has these parameters besides "rev":
//
//	q         the text to find
//	within    the prefix to search in, as the user types it
//	case      match upper and lower case exactly
//	regexp    interpret q as a regular expression
//	names     search only the keys' names, and not their values
//	reveal    also search the values of secrets
//	from      the key at which a later page begins
//	at        the revision that the first page has read, which later pages read too
type findView struct {
	search.Progress
	// Invalid is the error in the search form's input. The form is shown again, so that the user can correct it.
	Invalid error
	Rows    []matchRow
	// Rest is the value of the parameter "from" for the next page. It is empty on the last page.
	Rest string
}

type matchRow struct {
	search.Match
	Link link
}

// OutOfTime reports whether the search stopped before the page was full.
func (f findView) OutOfTime() bool { return f.Rest != "" && len(f.Rows) < pageEntries }

// SearchPrefix returns the prefix that the page's search field covers, in the escaped form that a user would type.
func (v *visit) SearchPrefix() string {
	if within := v.Here.Get("within"); within != "" {
		return within
	}
	if key := v.Here.Get("key"); key != "" {
		return typeable(folderOf(key))
	}
	return typeable(v.Here.Get("prefix"))
}

func (v *visit) searchQuery() (q search.Query, err error) {
	q = search.Query{
		From: v.Here.Get("from"), Revision: v.Revision, Serializable: v.Source.Alone != "", Decoder: v.decoder,
		SkipValues: v.Here.Get("names") != "", Secrets: v.Here.Get("reveal") != "", LinesMax: matchLines,
	}
	q.Prefix, err = parseTyped(v.SearchPrefix())
	if err == nil && q.Revision == 0 {
		q.Revision, err = v.revisionIn("at")
	}
	if err == nil {
		q.Pattern, err = v.searchPattern()
	}
	return q, err
}

// searchPattern returns nil if the URL has no text to find.
func (v *visit) searchPattern() (pattern *search.Pattern, err error) {
	if text := v.Here.Get("q"); text != "" {
		syntax := search.Syntax{Regexp: v.Here.Get("regexp") != "", IgnoreCase: v.Here.Get("case") == ""}
		pattern, err = syntax.Compile(text)
	}
	return pattern, err
}

func (v *visit) find() error {
	q, err := v.searchQuery()
	v.locate(q.Prefix)
	v.Title = "Search"
	if err != nil {
		return render(v, http.StatusBadRequest, "find", findView{Invalid: err})
	}
	if q.Pattern == nil {
		return render(v, http.StatusOK, "find", findView{})
	}
	s := search.New(v.env, v.Source.Client, q)
	matches, err := s.Page(v.ctx, pageEntries, listBudget)
	if errors.Is(err, rpctypes.ErrFutureRev) {
		p := v.explain(err)
		p.Links = []label{{"Go on in the present", v.Here.With("rev", "").With("at", "")}}
		return p
	}
	if err != nil {
		return err
	}
	view := findView{Progress: s.Progress, Rest: s.Rest()}
	for _, m := range matches {
		to := keyLink(m.Name.String()).At("rev", v.Revision)
		if v.Revision == 0 {
			to = to.On("match").At("at", s.Revision)
		}
		if len(m.Lines) > 0 && values.IsSecret(m.Name.String()) {
			to = to.With("reveal", "1")
		}
		if len(m.Lines) > 0 {
			to = to.With("q", v.Here.Get("q")).With("case", v.Here.Get("case")).With("regexp", v.Here.Get("regexp"))
		}
		view.Rows = append(view.Rows, matchRow{m, to})
	}
	return render(v, http.StatusOK, "find", view)
}
