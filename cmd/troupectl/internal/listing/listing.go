// Package listing lists keys as if slashes divided them into folders, for `troupectl ls`, shell completion and the
// console.
//
// etcd's API has no call for that. So a listing reads a batch of keys, and begins the next batch after the last folder
// that it has seen, skipping the rest of that folder. Each response has the count of all keys in the rest of the range.
// The number of skipped keys is therefore the difference between two counts.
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

// These constants control how many keys one read asks for. The size is a trade-off between two costs.
//
// etcd walks the whole rest of the range for every read, in order to count the keys. So batches grow for as long as
// each yields several entries.
//
// In a large folder, all keys of a batch but the first are wasted, and etcd 3.5 loads each key's value even if it sends
// only the keys. So batches shrink if each yields only one entry.
const (
	// batchKeysFirst is the size of a listing's first batch, when nothing is known about the sizes of the folders.
	batchKeysFirst = 128
	// keysWalkedPerLoad is roughly how many keys etcd can count in the time that it needs to load one key.
	keysWalkedPerLoad = 64

	batchKeysMin = 16
	batchKeysMax = 4096
)

// Query asks for one page of the keys and folders that begin with Prefix.
type Query struct {
	Prefix string
	// From and To narrow the range to the keys from From up to but excluding To. Each may be empty.
	From, To string
	// Revision is the revision to read at, or 0 for the current revision.
	Revision int64
	// Limit is the maximum number of entries on the page. It must be positive.
	Limit int
	// Budget is the time after which List begins no further read, once it has an entry to return.
	Budget time.Duration
}

// Entry is a key or a folder in a listing. A folder's name ends in a slash.
type Entry struct {
	Name   string
	Folder bool
	// Keys is the number of all keys below a folder, at any depth.
	Keys int64
	// ModRevision and Version are set only for a key.
	ModRevision, Version int64
}

// Page is a part of a listing, in the order of the keys.
type Page struct {
	Entries  []Entry
	Revision int64
	// Keys is the number of keys on this page and on all later pages, including the keys in folders.
	Keys int64
	// Next is the Query.From for the next page. It is empty on the last page.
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

// EntryOf returns the entry under which key appears in the listing of prefix. That is the folder up to the first slash
// after the prefix, or the key itself if there is no such slash.
func EntryOf(prefix, key string) (name string, folder bool) {
	if slash := strings.IndexByte(key[len(prefix):], '/'); slash >= 0 {
		return key[:len(prefix)+slash+1], true
	}
	return key, false
}

// List reads one page of a listing. It reads all keys at the same revision, and without their values. The options apply
// to every read.
func List(ctx context.Context, kv clientv3.KV, q Query, options ...clientv3.OpOption) (Page, error) {
	page := Page{Revision: q.Revision}
	from, end := q.Bounds()
	batch := min(q.Limit+1, batchKeysMax)
	if q.From == "" {
		batch = min(batch, batchKeysFirst)
	}
	var unread int64 // the number of keys in the range after the previous batch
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
			return page.cut(len(page.Entries) - 1), nil // omit the last entry, whose count is not known yet
		case len(page.Entries) > before+1:
			// Ask for more keys in the next read, but only as far as that pays off. Either the larger read loads no more keys
			// than the small reads that it replaces, or loading them costs no more than etcd's counting of the rest of the
			// range, which every read causes.
			saved := len(page.Entries) - before - 1
			batch = min(4*batch, batchKeysMax, max(saved*batchKeysMin, int(r.Count/keysWalkedPerLoad)))
		default:
			batch = max(batch/2, batchKeysMin)
		}
		from = page.last().successor()
		if end != Unbounded && from >= end { // do not read an empty range, which a user's permissions may not allow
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

// cut returns a page with only the first n entries. The next page begins with the entry after those.
func (p *Page) cut(n int) Page {
	return Page{Entries: p.Entries[:n], Revision: p.Revision, Keys: p.Keys, Next: p.Entries[n].Name}
}

// successor returns the lowest key that sorts after the entry and, for a folder, after all keys in the folder.
func (e *Entry) successor() string {
	if e.Folder {
		return clientv3.GetPrefixRangeEnd(e.Name)
	}
	return e.Name + "\x00"
}
