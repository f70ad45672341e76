// Package listing lists keys as folders, for ls, shell completion and the console.
//
// The API has no such call. So a listing reads a batch of keys, and begins the next batch behind the last folder that
// it has seen. Each response counts the rest of the range, so the difference of two counts is the number of keys that
// were skipped.
package listing

import (
	"cmp"
	"context"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Unbounded is both the lowest key and the range end that means "no end".
const Unbounded = "\x00"

// Batches grow while each holds several entries, because etcd walks the whole range for every read. They shrink among
// large folders, where all keys but the first are wasted: etcd 3.5 loads each key's value, even if it sends none.
const (
	// batchKeysFirst is for a listing's first read, when nothing is known of the folders' sizes.
	batchKeysFirst = 128
	// keysWalkedPerLoad is about how many keys etcd counts for the cost of loading one.
	keysWalkedPerLoad = 64

	batchKeysMin = 16
	batchKeysMax = 4096
)

// Query asks for one page of the keys and folders that begin with Prefix.
type Query struct {
	Prefix string
	// From and To narrow the range, unless they are empty. To is excluded.
	From, To string
	// Revision is 0 for the present.
	Revision int64
	// Limit is the most entries, and must be positive.
	Limit int
	// Budget is the time after which no further read begins.
	Budget time.Duration
}

// Entry is a key, or a folder, whose name ends in a slash.
type Entry struct {
	Name   string
	Folder bool
	// Keys counts all keys below a folder.
	Keys int64
	// ModRevision and Version are those of a key.
	ModRevision, Version int64
}

// Page is a part of a listing, in the order of the keys.
type Page struct {
	Entries  []Entry
	Revision int64
	// Keys counts the keys of this page and all later ones.
	Keys int64
	// Next is the From of the next page, or empty on the last.
	Next string
}

// Bounds returns the range of keys that the query covers.
func (q Query) Bounds() (from, end string) {
	end = clientv3.GetPrefixRangeEnd(q.Prefix)
	if q.To != "" && q.To != Unbounded && (end == Unbounded || q.To < end) {
		end = q.To
	}
	return max(q.Prefix, q.From, Unbounded), end
}

// EntryOf returns the name under which the listing of a prefix shows one of its keys.
func EntryOf(prefix, key string) (name string, folder bool) {
	if slash := strings.IndexByte(key[len(prefix):], '/'); slash >= 0 {
		return key[:len(prefix)+slash+1], true
	}
	return key, false
}

// List reads one page at one revision, and no values. The options apply to every read.
func List(ctx context.Context, kv clientv3.KV, q Query, options ...clientv3.OpOption) (Page, error) {
	page := Page{Revision: q.Revision}
	from, end := q.Bounds()
	batch := min(q.Limit+1, batchKeysMax)
	if q.From == "" {
		batch = min(batch, batchKeysFirst)
	}
	var unread int64 // the keys behind the previous batch
	for deadline := time.Now().Add(q.Budget); ; {
		r, err := kv.Get(ctx, from, append([]clientv3.OpOption{
			clientv3.WithRange(end), clientv3.WithRev(page.Revision), clientv3.WithLimit(int64(batch)),
			clientv3.WithKeysOnly(),
		}, options...)...)
		if err != nil {
			return page, err
		}
		before := len(page.Entries)
		if before == 0 {
			page.Revision = cmp.Or(q.Revision, r.Header.Revision)
			page.Keys = r.Count
		} else {
			page.last().Keys += unread - r.Count
		}
		unread = r.Count - int64(len(r.Kvs))
		page.add(q.Prefix, r)
		complete := !r.More || len(r.Kvs) == 0
		switch {
		case len(page.Entries) > q.Limit:
			return page.cut(q.Limit), nil
		case complete:
			return page, nil
		case len(page.Entries) > 1 && !time.Now().Before(deadline):
			return page.cut(len(page.Entries) - 1), nil // the last folder's count is not known yet
		case len(page.Entries) > before+1:
			// A large batch must either load no more than the small ones that it saves, or save long walks.
			saved := len(page.Entries) - before - 1
			batch = min(4*batch, batchKeysMax, max(saved*batchKeysMin, int(r.Count/keysWalkedPerLoad)))
		default:
			batch = max(batch/2, batchKeysMin)
		}
		from = page.last().successor()
		if end != Unbounded && from >= end { // a user may not read an empty range
			page.last().Keys += unread
			return page, nil
		}
	}
}

func (p *Page) add(prefix string, r *clientv3.GetResponse) {
	for _, pair := range r.Kvs {
		switch name, folder := EntryOf(prefix, string(pair.Key)); {
		case !folder:
			p.Entries = append(p.Entries, Entry{Name: name, ModRevision: pair.ModRevision, Version: pair.Version})
		case len(p.Entries) > 0 && p.last().Name == name:
			p.last().Keys++
		default:
			p.Entries = append(p.Entries, Entry{Name: name, Folder: true, Keys: 1})
		}
	}
}

func (p *Page) last() *Entry { return &p.Entries[len(p.Entries)-1] }

// cut leaves all but n entries to the next page.
func (p *Page) cut(n int) Page {
	return Page{Entries: p.Entries[:n], Revision: p.Revision, Keys: p.Keys, Next: p.Entries[n].Name}
}

// successor returns the first key behind the entry.
func (e *Entry) successor() string {
	if e.Folder {
		return clientv3.GetPrefixRangeEnd(e.Name)
	}
	return e.Name + "\x00"
}
