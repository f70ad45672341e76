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
	// A read cannot be limited in bytes. So the values of a listing are read a few at a time, until they have taken
	// excerptTime or valuesBytesMax.
	excerptBatchKeys = 10
	excerptTime      = 150 * time.Millisecond
	valuesBytesMax   = 4 << 20
	excerptBytes     = 120
)

// row is a line of a listing or of a lock's queue.
type row struct {
	listing.Entry
	// Label is the name within the folder.
	Label string
	Link  link
	// Read says that the fields below are known.
	Read                 bool
	Size, Lease, Created int64
	// Excerpt is the beginning of the value, unless Remark says why not.
	Excerpt, Remark string
}

// ID is safe in an attribute, and sorts as the name does.
func (r row) ID() string { return "k" + hex.EncodeToString([]byte(r.Name)) }

// IsLock reports whether the key is that of a lock or an election.
func (r row) IsLock() bool { return ownership.IsLock(r.Name, r.Lease) }

func (v *visit) newRow(q listing.Query, entry listing.Entry) row {
	r := row{Entry: entry, Label: entry.Name[len(folderOf(q.Prefix)):], Link: keyLink(entry.Name)}
	if entry.Folder {
		r.Link = folderLink(entry.Name)
		// A user's range may begin or end within the folder.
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

// keyRow keeps no reference to the value.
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
	case v.decoder != "": // a process for each row and event would be too many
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
	// First leads to the first page, unless this is it.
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

// start leads to the first page that has something to show.
func (v *visit) start() error {
	if v.connect() != nil || v.Source.Alone != "" {
		v.redirect(linkTo("members"))
		return nil
	}
	return v.browse()
}

// browse leads to the folder in which this user's keys begin.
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

// jump leads to the typed prefix. On a key's page, it stays with the key if only the revision was changed.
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

// Root is the link before the breadcrumbs.
func (v *visit) Root() link { return v.inPeriod(folderLink("").At("rev", v.Revision)) }

// addExcerpts reads as many of the values as is cheap. The listing is complete without them.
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
