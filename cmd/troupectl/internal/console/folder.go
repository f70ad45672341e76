package console

import (
	"context"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/kube"
	"troupe/cmd/troupectl/internal/listing"
	"troupe/cmd/troupectl/internal/ownership"
	"troupe/cmd/troupectl/internal/values"
)

const (
	pageEntries = 100
	// etcd's API cannot limit a read by bytes. So a listing reads its values excerptBatchKeys keys at a time, and stops
	// once it has spent excerptTime or read valuesBytesMax. It shows the first excerptBytes of each value.
	excerptBatchKeys = 10
	excerptTime      = 150 * time.Millisecond
	valuesBytesMax   = 4 << 20
	excerptBytes     = 120
)

// row is a line of a listing or of a lock's queue.
type row struct {
	listing.Entry
	// Label is the name of the key or subfolder, relative to the listed folder.
	Label string
	Link  link
	// Read means that the key's value has been read, so that the fields below are set.
	Read                 bool
	Size, Lease, Created int64
	// Excerpt is the beginning of the value. If no excerpt is shown, Remark has a description instead, such as "binary".
	Excerpt, Remark string
}

// ID returns an HTML element ID for the row. It needs no escaping, and IDs sort in the same order as the keys' names.
func (r row) ID() string { return "k" + hex.EncodeToString([]byte(r.Name)) }

// IsLock reports whether the key belongs to a lock or an election.
func (r row) IsLock() bool { return ownership.IsLock(r.Name, r.Lease) }

func (v *visit) newRow(q listing.Query, entry listing.Entry) row {
	r := row{Entry: entry, Label: entry.Name[len(folderOf(q.Prefix)):], Link: keyLink(entry.Name)}
	if entry.Folder {
		r.Link = folderLink(entry.Name)
		// The range that the user may read can begin or end inside this subfolder, so the link keeps those bounds.
		if q.From > entry.Name {
			r.Link = r.Link.With("from", q.From)
		}
		if strings.HasPrefix(q.To, entry.Name) {
			r.Link = r.Link.With("to", q.To)
		}
	}
	r.Link = r.Link.At("rev", v.Revision)
	return r
}

// keyRow returns the row for a key whose value has been read. The row keeps only an excerpt, and no reference to the
// value.
func (v *visit) keyRow(q listing.Query, pair *mvccpb.KeyValue) row {
	r := v.newRow(q, listing.Entry{Name: string(pair.Key), ModRevision: pair.ModRevision, Version: pair.Version})
	r.Read = true
	r.Size = int64(len(pair.Value))
	r.Lease = pair.Lease
	r.Created = pair.CreateRevision
	excerpt := shorten(string(pair.Value[:min(len(pair.Value), excerptBytes+1)]), excerptBytes)
	switch {
	case values.IsSecret(r.Name):
		r.Remark = "hidden"
	case r.Size == 0:
		r.Remark = "empty"
	case v.decoder != "": // running the external decoder for each row and event would cost too much
		r.Remark = "open to decode"
	case v.isObject(pair.Value):
		r.Remark = kube.Describe(pair.Value)
	case !values.IsText([]byte(excerpt)):
		r.Remark = "binary"
	default:
		r.Excerpt = strings.Join(strings.Fields(excerpt), " ")
	}
	return r
}

type folderView struct {
	listing.Page
	Query  listing.Query
	Rows   []row
	WhoCan *whoCanView
	// First links to the first page of the listing. It is nil on the first page.
	First *link
}

// HasLock reports whether the folder holds the keys of a lock or an election.
func (f folderView) HasLock() bool { return slices.ContainsFunc(f.Rows, row.IsLock) }

// OutOfTime reports whether the listing stopped before the page was full.
func (f folderView) OutOfTime() bool { return f.Next != "" && len(f.Rows) < pageEntries }

func (v *visit) query() listing.Query {
	return listing.Query{
		Prefix: v.Here.Get("prefix"), From: v.Here.Get("from"), To: v.Here.Get("to"), Revision: v.Revision,
		Limit: pageEntries, Budget: listBudget,
	}
}

func (v *visit) list(q listing.Query) (listing.Page, error) {
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	return listing.List(ctx, v.Source.Client, q, v.Source.Options()...)
}

// start handles the console's root URL. It redirects to the keys, or to the members page if the cluster is unreachable
// or has no quorum.
func (v *visit) start() error {
	if v.connect() != nil || v.Source.Alone != "" {
		v.redirect(linkTo("members"))
		return nil
	}
	return v.browse()
}

// browse redirects to the folder at which browsing should begin. That is the top level, with two exceptions. If the
// user may read only one range, it is that range. If all keys begin with "/", it is the folder "/".
func (v *visit) browse() error {
	to := folderLink("")
	top, err := v.list(listing.Query{Limit: 1})
	if cluster.Denied(err) {
		if readable := v.readable(); len(readable) == 1 {
			to = rangeLabel(readable[0].Key, readable[0].End).Link
		}
	} else if len(top.Entries) == 1 && top.Entries[0].Name == "/" && top.Next == "" {
		to = folderLink("/")
	}
	v.redirect(to)
	return nil
}

// jump handles the form in which the user types a prefix and a revision, and redirects to that folder. If the form was
// on a key's page and the user has left the key's name unchanged, it redirects to that key at the typed revision.
func (v *visit) jump() error {
	prefix, err := parseTyped(v.Here.Get("typed"))
	if err != nil {
		return err
	}
	to := folderLink(prefix)
	if v.Here.Get("page") == "changes" {
		to = v.changesIn(to)
	}
	if prefix != "" && v.Here.Get("typed") == v.Here.Get("shown") {
		to = keyLink(prefix)
	}
	v.redirect(to.At("rev", v.Revision))
	return nil
}

func (v *visit) folder() (err error) {
	view := folderView{Query: v.query()}
	v.locate(view.Query.Prefix)
	view.Page, err = v.list(view.Query)
	if err != nil {
		return err
	}
	for _, entry := range view.Entries {
		view.Rows = append(view.Rows, v.newRow(view.Query, entry))
	}
	v.addExcerpts(view)
	view.WhoCan = v.whoCanUseFolder(view.Query.Prefix)
	view.First = v.firstPage(view.Query)
	shown := v.Here
	if view.Next != "" {
		shown = shown.With("to", view.Next)
	}
	v.follow(shown, view.Revision)
	return render(v, http.StatusOK, "folder", view)
}

// locate sets the title and the breadcrumbs.
func (v *visit) locate(name string) {
	v.Crumbs = breadcrumbs(name, v.Revision)
	for i, crumb := range v.Crumbs {
		v.Crumbs[i].Link = v.inPeriod(crumb.Link)
	}
	if name != "" {
		v.Title = typeable(shorten(name, excerptBytes))
	}
}

// Root returns the link to the top-level folder, which precedes the breadcrumbs.
func (v *visit) Root() link { return v.inPeriod(folderLink("").At("rev", v.Revision)) }

// addExcerpts reads the values of the listed keys in batches, and adds sizes and excerpts to the rows. It stops at an
// error, or at excerptTime or valuesBytesMax, because the listing is usable without the values.
func (v *visit) addExcerpts(view folderView) {
	ctx, cancel := context.WithTimeout(v.ctx, listBudget)
	defer cancel()
	var keys []*row
	for i := range view.Rows {
		if !view.Rows[i].Folder {
			keys = append(keys, &view.Rows[i])
		}
	}
	var bytes int64
	began := time.Now()
	for batch := range slices.Chunk(keys, excerptBatchKeys) {
		var reads []clientv3.Op
		for _, r := range batch {
			reads = append(reads, clientv3.OpGet(r.Name, v.Source.Options(clientv3.WithRev(view.Revision))...))
		}
		result, err := v.Source.Client.Txn(ctx).Then(reads...).Commit()
		if err != nil {
			return
		}
		for i, response := range result.Responses {
			for _, pair := range response.GetResponseRange().GetKvs() {
				*batch[i] = v.keyRow(view.Query, pair)
				bytes += batch[i].Size
			}
		}
		if bytes > valuesBytesMax || time.Since(began) > excerptTime {
			return
		}
	}
}
