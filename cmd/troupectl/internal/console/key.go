package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/listing"
	"troupe/cmd/troupectl/internal/values"
)

const (
	pageVersions = 15
	// firstBytes is how much of a value is shown until the user asks for all.
	firstBytes = 64 << 10
	// searchTimeout limits a search for a deletion or for changes. Such a search can make etcd read its whole history.
	searchTimeout = 30 * time.Second
)

// hides reports whether the key is a secret whose values must stay out of the page, because the URL lacks "reveal".
func (v *visit) hides(key string) bool { return values.IsSecret(key) && v.Here.Get("reveal") == "" }

// keyView is the data of the page that shows one key as of a revision. The page's URL has these parameters besides
// "key" and "rev":
//
//	as      how to show the value: text, json, yaml or hex
//	all     show more than firstBytes of the value
//	managed show a Kubernetes object's managedFields
//	reveal  show a secret
//	who     show who may use the key
//	top     the revision at which the list of versions begins, which keeps the list fixed while the user steps through it
//	base    the revision to compare with, instead of the previous version
//	q       a search's text, whose first match is highlighted; "case" and "regexp" modify the search
type keyView struct {
	// Row describes the shown version. If the key does not exist, only the name is set.
	Row row
	// Current means that the shown version is the key's latest version. Hidden means that the value is a secret, and is
	// not shown.
	Current, Hidden bool
	// Restored means that the key's latest version has the same value and lease as the shown version. It is set only on a
	// page for a chosen revision, and matters only if Current is false.
	Restored bool
	Value    valueView
	WhoCan   *whoCanView

	Diff             *diffView
	DiffFrom, DiffTo int64

	Top      int64
	Versions []row
	Times    *pageTimes
	// Older is the revision just before the oldest entry in Versions. Compacted means that this revision is compacted.
	// BeforeCreation means that the key did not exist at this revision. If neither is set, the list of versions can
	// continue at Older.
	Older                     int64
	Compacted, BeforeCreation bool
}

type valueView struct {
	Forms        []string
	Form         string
	Markup       template.HTML
	Cut, Decoded bool
	Editable     bool
	Note         string
	// Fold is the link that shows or hides a Kubernetes object's managedFields.
	Fold *label
}

func (v *visit) key() error {
	key := v.Here.Get("key")
	v.locate(key)
	pair, present, err := v.read(key, v.Revision)
	if err != nil {
		return err
	}
	v.follow(keyLink(key), present)
	view := &keyView{Row: row{Entry: listing.Entry{Name: key}}, Hidden: v.hides(key), Current: true}
	view.WhoCan = v.whoCanUseKey(key)
	if pair == nil {
		return render(v, http.StatusOK, "missing key", view)
	}
	view.Row = v.keyRow(listing.Query{}, pair)
	if v.Revision != 0 {
		latest, _, err := v.read(key, 0)
		if err != nil {
			return err
		}
		view.Current = latest.GetModRevision() == pair.ModRevision
		view.Restored = sameContent(latest, pair)
	}
	if !view.Hidden {
		view.Value = v.showValue(pair.Value)
		if err := v.addDiff(view, pair); err != nil {
			return err
		}
	}
	top, err := v.revisionIn("top")
	if err != nil {
		return err
	}
	view.Top = cmp.Or(top, v.Revision, present)
	if err := v.addVersions(view); err != nil {
		return err
	}
	view.Times = v.readTimes()
	return render(v, http.StatusOK, "key", view)
}

// sameContent reports whether both versions exist and have the same value and lease, so that restoring one over the
// other would change nothing.
func sameContent(a, b *mvccpb.KeyValue) bool {
	return a != nil && b != nil && bytes.Equal(a.Value, b.Value) && a.Lease == b.Lease
}

func (v *visit) showValue(stored []byte) valueView {
	value, err := v.decoder.Decode(v.ctx, stored)
	view := valueView{Forms: []string{"Text", "Hex"}, Form: "text", Decoded: !bytes.Equal(value, stored)}
	view.Editable = !view.Decoded && !v.isObject(stored) && values.IsText(stored)
	view.Note = decoderNote(err)
	indented, isJSON := values.Indent(value)
	if isJSON {
		view.Forms = []string{"Text", "JSON", "Hex"}
		view.Form = "json"
	} else if view.Decoded && v.isObject(stored) && values.IsText(value) {
		view.Forms = []string{"YAML", "Hex"}
		view.Form = "yaml"
	} else if !values.IsText(value) {
		view.Form = "hex"
	}
	pattern, _ := v.searchPattern() // with an invalid pattern, the value is shown without a highlight
	wanted := v.Here.Get("as")
	if wanted == "" && isJSON && locate(pattern, value) != nil && locate(pattern, indented) == nil {
		wanted = "text"
	}
	if slices.ContainsFunc(view.Forms, func(form string) bool { return strings.ToLower(form) == wanted }) {
		view.Form = wanted
	}
	cut := func(text string, limit int) string {
		view.Cut = len(text) > limit && v.Here.Get("all") == ""
		if view.Cut {
			return text[:runeStart(text, limit)]
		}
		return text
	}
	show := func(data []byte, m *valueMatch, markup func(string) template.HTML) template.HTML {
		if m != nil {
			return m.mark(cut(string(data), m.end+firstBytes), markup)
		}
		return markup(cut(string(data), firstBytes))
	}
	switch view.Form {
	case "json":
		view.Markup = show(indented, locate(pattern, indented), jsonMarkup)
	case "yaml":
		var m *valueMatch
		value, m, view.Fold = v.objectAtMatch(pattern, stored, value)
		view.Markup = show(value, m, yamlMarkup)
	case "hex":
		limit := firstBytes
		m := locate(pattern, stored)
		if m != nil {
			limit += m.end
		}
		view.Markup = hexMarkup([]byte(cut(string(stored), limit)), m)
	default:
		view.Markup = show(value, locate(pattern, value), textMarkup)
	}
	return view
}

func decoderNote(err error) string {
	if err == nil {
		return ""
	}
	return "Shown as stored, because " + cli.Text(err.Error()) + "."
}

func (v *visit) compare(before, after []byte) *diffView {
	if view := v.compareObjects(before, after); view != nil {
		return view
	}
	lines, err := v.decoder.Diff(v.ctx, before, after)
	view := newDiffView(lines)
	view.Note = decoderNote(err)
	return view
}

// addDiff compares the shown version with the version at the revision in the parameter "base", or by default with the
// previous version. The diff always goes from the older to the newer of the two.
func (v *visit) addDiff(view *keyView, shown *mvccpb.KeyValue) error {
	base, err := v.revisionIn("base")
	if err != nil || base == 0 && shown.Version == 1 {
		return err
	}
	older, _, err := v.read(view.Row.Name, cmp.Or(base, shown.ModRevision-1))
	if base == 0 && errors.Is(err, rpctypes.ErrCompacted) {
		return nil // the list of versions shows that the previous version is compacted
	} else if err != nil {
		return err
	}
	newer := shown
	if older.GetModRevision() > newer.ModRevision {
		older, newer = newer, older
	}
	view.Diff = v.compare(older.GetValue(), newer.Value).ofKey(older != nil, true)
	view.DiffFrom = cmp.Or(older.GetModRevision(), base)
	view.DiffTo = newer.ModRevision
	return nil
}

// addVersions fills view.Versions, going back from view.Top. It finds each older version by reading the key at the
// revision just before the newer version was written. It uses no watch, because a watch would make etcd scan its whole
// history. Each version's link uses the revision at which the version was read, because the version's own ModRevision
// may be compacted.
func (v *visit) addVersions(view *keyView) error {
	var size int64
	began := time.Now()
	view.Older = view.Top
	for len(view.Versions) < pageVersions && size < valuesBytesMax && time.Since(began) < listBudget {
		pair, _, err := v.read(view.Row.Name, view.Older)
		if errors.Is(err, rpctypes.ErrCompacted) {
			view.Compacted = true
			return nil
		} else if err != nil {
			return err
		}
		if pair != nil {
			version := v.keyRow(listing.Query{}, pair)
			version.Link = v.Here.At("rev", view.Older).At("top", view.Top).With("base", "")
			view.Versions = append(view.Versions, version)
			view.Older = pair.ModRevision - 1
			size += version.Size
		}
		if pair.GetVersion() <= 1 {
			view.BeforeCreation = true
			return nil
		}
	}
	return nil
}

// findDeleted finds the key's last deletion up to the requested revision, and redirects to the version that this
// deletion removed.
func (v *visit) findDeleted() error {
	key := v.Here.Get("key")
	v.locate(key)
	_, present, err := v.read(key, 0) // read the present, because the requested revision may be compacted
	if err != nil {
		return err
	}
	if v.Revision > present {
		return rpctypes.ErrFutureRev
	}
	ctx, cancel := context.WithTimeout(v.ctx, searchTimeout)
	defer cancel()
	var deleted int64
	compacted, err := kv.Deletions(ctx, v.env, v.Source.Client, []byte(key), nil, 1, cmp.Or(v.Revision, present),
		func(_ []byte, revision int64) { deleted = revision })
	none := &problem{status: http.StatusOK, Sentence: "The history has no earlier version of this key.",
		Links: []label{{"Back to the key", keyLink(key)}}}
	switch {
	case ctx.Err() != nil:
		none.status = http.StatusGatewayTimeout
		none.Sentence = `The search took too long. "troupectl history KEY" has no time limit.`
	case err != nil:
		return err
	case deleted != 0:
		if _, _, err := v.read(key, deleted-1); !errors.Is(err, rpctypes.ErrCompacted) {
			v.redirect(keyLink(key).At("rev", deleted-1))
			return nil
		}
		none.Sentence = fmt.Sprintf("The key was deleted at revision %d, but the cluster no longer has its value.", deleted)
		compacted = max(compacted, deleted)
		fallthrough
	case compacted != 0:
		none.Detail = fmt.Sprintf("What happened before revision %d is compacted. "+
			`With a continuous backup, "troupectl backup log KEY" lists it.`, compacted)
	}
	return none
}

func (v *visit) download() error {
	key := v.Here.Get("key")
	pair, _, err := v.read(key, v.Revision)
	switch {
	case err != nil:
		return err
	case pair == nil:
		v.redirect(v.Here.On("key")) // the key's page reports the missing key, and offers the deleted version
		return nil
	case v.hides(key):
		return refusal("This value is hidden. Show it first.")
	}
	name := cmp.Or(cli.Text(key[len(folderOf(key)):]), "value")
	v.w.Header().Set("Content-Type", "application/octet-stream")
	v.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	_, _ = v.w.Write(pair.Value)
	return nil
}
