// Package search finds text in the names and values of keys, for troupectl find and the console.
//
// The API has no such call, and there is no index. So a search reads every key of its range, at one revision, and holds
// one page of the pager at a time. The members enforce the user's permissions. If they refuse the range, the search
// goes on in those parts of it that the user's roles may read.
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

// pageLinesMax ends a page early, which bounds its memory if large values match on every line.
const pageLinesMax = 10_000

// Query says what to find, and where.
type Query struct {
	Pattern *Pattern
	// From skips the keys before it.
	Prefix, From string
	// Revision is 0 for the present.
	Revision              int64
	Serializable          bool
	SkipNames, SkipValues bool
	// Secrets allows their values to match. Their names are not secret.
	Secrets bool
	Decoder values.Decoder
	// LinesMax is the most lines that a Match keeps, or 0 for all.
	LinesMax int
}

// Match is a key whose name or value matches.
type Match struct {
	// Name is the whole key. Its Match is empty unless InName.
	Name        Excerpt
	InName      bool
	ModRevision int64
	Lines       []Line
	MoreLines   int64
}

// Progress describes what a Search has done so far.
type Progress struct {
	Revision int64
	// Searched counts keys. Of their values, Hidden were skipped as secrets, and Undecoded were searched as stored.
	Searched, Hidden, Undecoded int64
	// DecodeError is the reason for the last of the Undecoded.
	DecodeError error
	// Narrowed says that the user may read only a part of the range.
	Narrowed bool
}

// Search is one pass over a range, in the order of the keys.
type Search struct {
	Progress
	query    Query
	source   pager.Source
	readable func(context.Context) ([]listing.Range, error)

	// unread has the ranges that are left. pages reads the first of them, and is nil before it has begun.
	unread []listing.Range
	pages  *pager.Pager
	// pending has the pairs that are read, but not yet searched.
	pending []*mvccpb.KeyValue
	// denied is set by the first denial. Only a second one ends the search, and appears in "troupectl clients".
	denied bool
}

// New returns a Search that has not read anything yet.
func New(e *cli.Env, client *clientv3.Client, q Query) *Search {
	return newSearch(pager.From(e, client), q, func(ctx context.Context) ([]listing.Range, error) {
		ctx, cancel := e.Timeout(ctx)
		defer cancel()
		return listing.Readable(clientv3.WithRequireLeader(ctx), client, e.UserName()) // roles need a quorum
	})
}

func newSearch(source pager.Source, q Query, readable func(context.Context) ([]listing.Range, error)) *Search {
	from, end := listing.Query{Prefix: q.Prefix, From: q.From}.Bounds()
	return &Search{
		Revision: q.Revision, query: q, source: source, readable: readable,
		unread: []listing.Range{{Key: from, End: end}},
	}
}

// Rest returns the From at which another Search would go on, or "" if this one is complete.
func (s *Search) Rest() string {
	switch {
	case len(s.pending) > 0:
		return string(s.pending[0].Key)
	case len(s.unread) > 0:
		return s.unread[0].Key
	}
	return ""
}

// Page returns up to limit further matches, also with an error. It stops when the budget is spent. Keys that have
// just been read get a tenth more, or a slow cluster would yield one key for each page.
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

// narrow limits the search to what the user may read. If that is nothing, the range stays, and its next read fails.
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
		if secret && len(m.Lines) == 0 { // a --decoder shows a Secret in base64, but people look for the password itself
			m.Lines, m.MoreLines = s.query.Pattern.lines(pair.Value, s.query.LinesMax)
		}
	}
	return m, m.InName || len(m.Lines) > 0
}
