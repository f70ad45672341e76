// Package search finds text in the names and values of keys, for troupectl find and the console.
//
// etcd's API has no search call, and there is no index. So a search reads every key of its range at one revision, and
// holds one page of keys in memory at a time. The members enforce the user's permissions. If they deny access to the
// whole range, the search continues in those parts of the range that the user's roles may read.
package search

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/listing"
	"troupe/cmd/troupectl/internal/pager"
	"troupe/cmd/troupectl/internal/values"
)

// pageLinesMax is the number of matching lines at which Search.Page returns early. It bounds memory use when large
// values match on every line.
const pageLinesMax = 10_000

// Query describes what to find, and where.
type Query struct {
	Pattern *Pattern
	// Prefix selects the keys to search. Keys that sort before From are skipped.
	Prefix, From string
	// Revision is the revision to search, or 0 for the current revision.
	Revision              int64
	Serializable          bool
	SkipNames, SkipValues bool
	// Secrets also searches the values of secret keys (see values.IsSecret). The names of such keys are searched even
	// without it.
	Secrets bool
	Decoder values.Decoder
	// LinesMax is the most lines that a Match keeps, or 0 for all.
	LinesMax int
}

// Match is a key whose name or value matches.
type Match struct {
	// Name holds the whole key, split around the match. Name.Match is empty unless InName is true.
	Name        Excerpt
	InName      bool
	ModRevision int64
	Lines       []Line
	MoreLines   int64
}

// Progress describes what a Search has done so far.
type Progress struct {
	Revision int64
	// Searched counts the keys searched. Hidden counts the keys whose values were skipped as secrets. Undecoded counts the
	// keys whose values could not be decoded, and were searched as stored.
	Searched, Hidden, Undecoded int64
	// DecodeError is the error for the last value that could not be decoded.
	DecodeError error
	// Narrowed is true if the user may read only a part of the range, so that only that part is searched.
	Narrowed bool
}

// Search is one pass over a range, in the order of the keys.
type Search struct {
	Progress
	query    Query
	source   pager.Source
	readable func(context.Context) ([]listing.Range, error)

	// unread holds the key ranges that remain to be read. pages reads unread[0], and is nil until that read has begun.
	unread []listing.Range
	pages  *pager.Pager
	// pending holds the key-value pairs that have been read, but not yet searched.
	pending []*mvccpb.KeyValue
	// denied is set by the first "permission denied" error, after which the search narrows its range. Only a second denial
	// ends the search, and is shown by "troupectl clients".
	denied bool
}

// New returns a Search that has not read anything yet.
func New(e *cli.Env, client *clientv3.Client, q Query) *Search {
	return newSearch(pager.From(e, client), q, func(ctx context.Context) ([]listing.Range, error) {
		ctx, cancel := e.Timeout(ctx)
		defer cancel()
		// Reading the user's roles needs a quorum, so fail at once if there is no leader.
		return listing.Readable(clientv3.WithRequireLeader(ctx), client, e.UserName())
	})
}

func newSearch(source pager.Source, q Query, readable func(context.Context) ([]listing.Range, error)) *Search {
	from, end := listing.Query{Prefix: q.Prefix, From: q.From}.Bounds()
	return &Search{
		Revision: q.Revision, query: q, source: source, readable: readable,
		unread: []listing.Range{{Key: from, End: end}},
	}
}

// Rest returns the Query.From with which a new Search would continue this one, or "" if this search is complete.
func (s *Search) Rest() string {
	switch {
	case len(s.pending) > 0:
		return string(s.pending[0].Key)
	case len(s.unread) > 0:
		return s.unread[0].Key
	}
	return ""
}

// Page returns up to limit further matches. If it fails, it still returns the matches found so far.
//
// Page also stops after pageLinesMax matching lines, or once the time budget is used up and it has searched at least
// one key. After each read from the cluster, it may search the keys just read for another tenth of the budget.
// Otherwise, if a read took the whole budget, each call would search only one key.
func (s *Search) Page(ctx context.Context, limit int, budget time.Duration) (matches []Match, _ error) {
	deadline := time.Now().Add(budget)
	var grace time.Time
	before := s.Searched
	lines := 0
	for len(s.pending)+len(s.unread) > 0 && len(matches) < limit && lines < pageLinesMax && ctx.Err() == nil {
		now := time.Now()
		if s.Searched > before && !now.Before(deadline) && (len(s.pending) == 0 || !now.Before(grace)) {
			break
		}
		if len(s.pending) == 0 {
			if err := s.read(ctx); err != nil {
				return matches, err
			}
			grace = time.Now().Add(budget / 10)
			continue
		}
		if m, found := s.match(ctx, s.pending[0]); found {
			matches = append(matches, m)
			lines += len(m.Lines)
		}
		s.pending = s.pending[1:]
		s.Searched++
	}
	return matches, ctx.Err()
}

func (s *Search) read(ctx context.Context) error {
	next := s.unread[0]
	if s.pages == nil {
		s.pages = pager.New(s.source, pager.Range{
			Key: []byte(next.Key), End: []byte(next.End), Revision: s.Revision,
			KeysOnly: s.query.SkipValues, Serializable: s.query.Serializable,
		})
	}
	if !s.denied {
		ctx = cli.ExpectDenial(ctx)
	}
	page, err := s.pages.Next(ctx)
	if errors.Is(err, rpctypes.ErrPermissionDenied) && !s.denied {
		s.denied, s.pages = true, nil
		s.narrow(ctx)
		return nil
	}
	if err != nil {
		return err
	}
	s.Revision = s.pages.Revision()
	s.pending = page.Kvs
	if s.pages.Done() {
		s.pages = nil
		s.unread = s.unread[1:]
	} else {
		s.unread[0].Key = string(pager.After(page.Kvs[len(page.Kvs)-1].Key))
	}
	return nil
}

// narrow limits the search to the ranges that the user may read. If the user may read nothing of the range, or the
// roles cannot be read, the range stays unchanged, so the next read fails with a permission error.
func (s *Search) narrow(ctx context.Context) {
	readable, err := s.readable(ctx)
	if parts := intersect(s.unread[0], readable); err == nil && len(parts) > 0 {
		s.Narrowed, s.unread = true, parts
	}
}

// intersect returns the parts of wanted that the sorted ranges cover, without overlaps.
func intersect(wanted listing.Range, ranges []listing.Range) (parts []listing.Range) {
	for _, r := range ranges {
		if r.End == "" {
			r.End = string(pager.After([]byte(r.Key)))
		}
		part := listing.Range{Key: max(r.Key, wanted.Key), End: r.End}
		if r.End == listing.Unbounded || wanted.End != listing.Unbounded && wanted.End < r.End {
			part.End = wanted.End
		}
		if part.End == listing.Unbounded {
			return append(parts, part)
		}
		if part.Key < part.End {
			parts = append(parts, part)
			wanted.Key = part.End
		}
	}
	return parts
}

func (s *Search) match(ctx context.Context, pair *mvccpb.KeyValue) (m Match, found bool) {
	key := string(pair.Key)
	m = Match{Name: Excerpt{Before: key}, ModRevision: pair.ModRevision}
	if start, end, found := s.query.Pattern.index(pair.Key); found && !s.query.SkipNames {
		m.InName = true
		m.Name = Excerpt{key[:start], key[start:end], key[end:]}
	}
	switch secret := values.IsSecret(key); {
	case s.query.SkipValues:
	case secret && !s.query.Secrets:
		s.Hidden++
	default:
		decoded, escaped, err := s.query.Decoder.DecodeForSearch(ctx, pair.Value)
		if err != nil {
			s.Undecoded++
			s.DecodeError = err
		}
		m.Lines, m.MoreLines = s.query.Pattern.lines(decoded, s.query.LinesMax)
		if len(m.Lines) == 0 {
			m.Lines, m.MoreLines = s.query.Pattern.escapedLines(decoded, escaped, s.query.LinesMax)
		}
		if len(m.Lines) == 0 {
			m.Lines, m.MoreLines = s.query.Pattern.indentedLines(decoded, s.query.LinesMax)
		}
		// A --decoder shows the data of a Kubernetes Secret in base64, but users search for the password itself. So search
		// the stored bytes too.
		if secret && len(m.Lines) == 0 {
			m.Lines, m.MoreLines = s.query.Pattern.lines(pair.Value, s.query.LinesMax)
		}
	}
	return m, m.InName || len(m.Lines) > 0
}
