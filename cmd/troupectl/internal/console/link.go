package console

import (
	"maps"
	"net/url"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
)

// link is the URL of a console page, relative to the path segment with the console's access token. An etcd key always
// goes into the query, because browsers remove ".." and "//" from paths.
type link struct {
	page  string
	query url.Values
}

func linkTo(page string) link       { return link{page: page} }
func keyLink(key string) link       { return linkTo("key").With("key", key) }
func folderLink(prefix string) link { return linkTo("keys").With("prefix", prefix) }
func lockLink(key string) link      { return linkTo("lock").With("prefix", folderOf(key)) }
func leaseLink(id int64) link       { return linkTo("lease").With("id", strconv.FormatInt(id, 16)) }

// With returns a copy of the link in which a query parameter is set. An empty value removes the parameter.
func (l link) With(name, value string) link {
	query := url.Values{}
	maps.Copy(query, l.query)
	query.Set(name, value)
	if value == "" {
		query.Del(name)
	}
	return link{l.page, query}
}

// Without returns a copy of the link without the named query parameters.
func (l link) Without(names ...string) link {
	for _, name := range names {
		l = l.With(name, "")
	}
	return l
}

// At returns a copy of the link in which a query parameter is set to a revision. Revision 0 removes the parameter.
func (l link) At(name string, revision int64) link {
	if revision == 0 {
		return l.With(name, "")
	}
	return l.With(name, strconv.FormatInt(revision, 10))
}

// On returns the link to another page with the same parameters.
func (l link) On(page string) link { return link{page, l.query} }

// Get returns the value of a query parameter, or "" if the link has no such parameter.
func (l link) Get(name string) string { return l.query.Get(name) }

func (l link) String() string {
	if len(l.query) == 0 {
		return l.page
	}
	return l.page + "?" + strings.ReplaceAll(l.query.Encode(), "%2F", "/")
}

// folderOf returns the part of key up to and including the last slash, or "" if key has no slash.
func folderOf(key string) string { return key[:strings.LastIndexByte(key, '/')+1] }

// label is a link with its text.
type label struct {
	Text string
	Link link
}

// breadcrumbs splits name, a key or a prefix, after each slash, and returns a link for each part. Each link leads to
// the listing of the prefix that ends with that part. If name has more than crumbsMax parts, the last link gets all the
// rest.
func breadcrumbs(name string, revision int64) (crumbs []label) {
	const crumbsMax = 16
	end := 0
	for _, part := range strings.SplitAfterN(name, "/", crumbsMax) {
		end += len(part)
		if part != "" {
			crumbs = append(crumbs, label{part, folderLink(name[:end]).At("rev", revision)})
		}
	}
	return crumbs
}

// typeable returns the text that represents key in an input field. That is the key itself, unless the key contains
// unprintable characters or begins with a quote. Such a key is written as a Go string literal.
func typeable(key string) string {
	if cli.Text(key) != key || strings.HasPrefix(key, `"`) {
		return strconv.Quote(key)
	}
	return key
}

// parseTyped is the inverse of typeable.
func parseTyped(text string) (string, error) {
	if !strings.HasPrefix(text, `"`) {
		return text, nil
	}
	key, err := strconv.Unquote(text)
	if err != nil {
		return "", badInput(`A key that begins with a quote needs a closing one, and escapes as in "a\x00\"b".`)
	}
	return key, nil
}
