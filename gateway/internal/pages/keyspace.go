package pages

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"troupe/gateway/internal/rpcerr"
	"troupe/storeactor"
)

const (
	keyspaceTopDefault = 50
	// keyspaceWaitersMax bounds the requests that wait for the running scan.
	keyspaceWaitersMax = 8
)

// keyspaceView shows which key prefixes take the space.
type keyspaceView struct {
	Depth           int32       `json:"depth"`
	TookSeconds     float64     `json:"took_seconds"`
	FromRevision    int64       `json:"from_revision"`
	ThroughRevision int64       `json:"through_revision"`
	CompactRevision int64       `json:"compact_revision"`
	DbSize          int64       `json:"db_size"`
	DbSizeInUse     int64       `json:"db_size_in_use"`
	Quota           int64       `json:"quota"`
	Prefixes        []useView   `json:"prefixes"`
	Others          useView     `json:"others"`
	OtherPrefixes   int64       `json:"other_prefixes"`
	Total           useView     `json:"total"`
	LargestKeys     []keyView   `json:"largest_keys"`
	RewrittenKeys   []keyView   `json:"rewritten_keys"`
	SkippedKeys     int64       `json:"skipped_keys"`
	PrefixQuotas    []quotaView `json:"prefix_quotas"`

	query storeactor.KeyspaceQuery
}

// useView is the space that the keys with one prefix use. Prefix is the prefix as printed, which is ambiguous if it
// contains escapes or quotes. Raw has the exact bytes, which encoding/json writes as base64.
type useView struct {
	Prefix    string `json:"prefix"`
	Raw       []byte `json:"prefix_base64"`
	Cut       bool   `json:"cut"`
	Keys      int64  `json:"keys"`
	LiveBytes int64  `json:"live_bytes"`
	Revisions int64  `json:"revisions"`
	Bytes     int64  `json:"bytes"`
}

func (p *Pages) serveKeyspace(w http.ResponseWriter, r *http.Request) {
	q, err := parseKeyspaceQuery(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	switch v, err := p.scan(r.Context(), q); {
	case err == nil:
		p.render(w, r, "Keyspace", v)
	case errors.Is(err, rpcerr.ErrTooManyReports):
		http.Error(w, err.Error(), http.StatusTooManyRequests)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func parseKeyspaceQuery(query url.Values) (q storeactor.KeyspaceQuery, err error) {
	q.Within = []byte(query.Get("within"))
	if text := query.Get("within_base64"); text != "" {
		if len(q.Within) > 0 {
			return q, errors.New("within= and within_base64=: give one of them")
		}
		// Accept both alphabets, padded or not. A space is a '+' that the client did not escape.
		standard := strings.NewReplacer(" ", "+", "-", "+", "_", "/").Replace(strings.TrimRight(text, "="))
		if q.Within, err = base64.RawStdEncoding.Strict().DecodeString(standard); err != nil {
			return q, fmt.Errorf("within_base64=%.20q: give base64, such as prefix_base64 in the JSON: %w", text, err)
		}
	}
	if q.Flat, err = strconv.ParseBool(cmp.Or(query.Get("flat"), "false")); err != nil {
		return q, fmt.Errorf("flat=%.20q: give true or false", query.Get("flat"))
	}
	number := func(name string, most int) int {
		text := query.Get(name)
		n, invalid := strconv.Atoi(text)
		if text != "" && (invalid != nil || n < 1 || n > most) {
			err = cmp.Or(err, fmt.Errorf("%s=%.20q: give a number from 1 to %d", name, text, most))
		}
		return n
	}
	q.Depth, q.Top = number("depth", storeactor.KeyspaceDepthMax), number("top", storeactor.KeyspaceTopMax)
	return q, err
}

// scan reads all keys that q selects, and reports the space that each prefix uses. Only one scan runs at a time, so
// that all queries together use at most a quarter of a core. A Depth or Top of 0 selects the default.
func (p *Pages) scan(ctx context.Context, q storeactor.KeyspaceQuery) (*keyspaceView, error) {
	defer p.scans.Add(-1)
	if p.scans.Add(1) > 1+keyspaceWaitersMax {
		return nil, rpcerr.ErrTooManyReports
	}
	select {
	case p.scanning <- struct{}{}:
		defer func() { <-p.scanning }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	q.Depth = cmp.Or(min(max(q.Depth, 0), storeactor.KeyspaceDepthMax), q.DepthBelow())
	q.Top = min(cmp.Or(max(q.Top, 0), keyspaceTopDefault), storeactor.KeyspaceTopMax)
	began := time.Now()
	k, err := p.cfg.Member.Keyspace(ctx, q)
	if err != nil {
		return nil, err
	}
	v := &keyspaceView{query: q, Depth: int32(q.Depth), TookSeconds: time.Since(began).Seconds(),
		FromRevision: int64(k.From), ThroughRevision: int64(k.Through), CompactRevision: int64(k.Compacted),
		DbSize: k.Sizes.Total, DbSizeInUse: k.Sizes.InUse, Quota: p.cfg.Member.State().Quota, Prefixes: []useView{},
		Others: viewUse(k.Others), OtherPrefixes: k.OtherPrefixes, Total: viewUse(k.Total),
		LargestKeys: viewKeys(k.LargestKeys), RewrittenKeys: viewKeys(k.RewrittenKeys), SkippedKeys: k.SkippedKeys,
		PrefixQuotas: viewQuotas(k.Quotas)}
	for _, u := range k.Prefixes {
		v.Prefixes = append(v.Prefixes, viewUse(u))
	}
	return v, nil
}

func viewUse(u storeactor.PrefixUse) useView {
	v := useView{Raw: append([]byte{}, u.Prefix...), Cut: u.Cut, Keys: u.Keys, LiveBytes: u.LiveBytes,
		Revisions: u.Revisions, Bytes: u.Bytes}
	if len(u.Prefix) > 0 {
		v.Prefix = printable(u.Prefix)
	}
	return v
}

// keyspaceRow is a row of the text and HTML tables. Label is set for a row that has no prefix to show. Link is set if a
// further scan can split the row's prefix into smaller rows.
type keyspaceRow struct {
	Use         useView
	Percent     float64
	Label, Link string
}

func (v *keyspaceView) row(u useView, label string) keyspaceRow {
	return keyspaceRow{Use: u, Percent: 100 * float64(u.Bytes) / float64(max(v.Total.Bytes, 1)), Label: label}
}

// Rows returns all rows but the total.
func (v *keyspaceView) Rows() (rows []keyspaceRow) {
	for _, u := range v.Prefixes {
		r := v.row(u, "")
		if len(u.Raw) == 0 {
			r.Label = "keys without a /"
		}
		switch within := v.query.Within; {
		case v.query.Flat && len(u.Raw) <= len(within): // one key, or keys that are equal when truncated
		case v.query.Flat, v.isFlat(u):
			r.Link = v.link(u.Raw, 0, true)
		default:
			r.Link = v.Open(u.Raw)
		}
		rows = append(rows, r)
	}
	if v.OtherPrefixes > 0 {
		rows = append(rows, v.row(v.Others, fmt.Sprint(v.OtherPrefixes, " other prefixes")))
	}
	return rows
}

// isFlat reports whether a scan by path segments found no '/' after u's prefix. A deeper scan would not split such a
// prefix.
func (v *keyspaceView) isFlat(u useView) bool {
	return !v.query.Flat && !u.Cut && partsOf(u.Raw) < v.query.Depth
}

// Flat reports whether the scan grouped keys by words instead of by path segments.
func (v *keyspaceView) Flat() bool { return v.query.Flat }

// Within returns the prefix that the scan was limited to.
func (v *keyspaceView) Within() []byte { return v.query.Within }

// WhyEmpty explains a scan that found no key.
func (v *keyspaceView) WhyEmpty() string {
	after := ""
	if len(v.query.Within) > 0 {
		after = " after " + formatKey(v.query.Within)
	}
	switch {
	case v.SkippedKeys > 0:
		return "Every key has a /" + after + ", and a flat scan shows only keys that have none. " +
			"Scan without flat, or give a longer prefix."
	case after != "":
		return "No key begins with " + formatKey(v.query.Within) + "."
	}
	return "No keys."
}

// Open returns the relative URL of the level below a prefix.
func (v *keyspaceView) Open(within []byte) string { return v.link(within, 0, false) }

// Link returns the relative URL of the same keyspace report with its depth changed by step. The depth is the number of
// leading key segments by which keys are grouped. Link returns "" if the new depth is over the maximum, or too shallow
// to split the scanned prefix.
func (v *keyspaceView) Link(step int) string {
	q := v.query
	switch depth := q.Depth + step; {
	case depth == q.DepthBelow():
		return v.link(q.Within, 0, q.Flat)
	case depth > storeactor.KeyspaceDepthMax, step < 0 && depth <= partsOf(q.Within):
		return ""
	default:
		return v.link(q.Within, depth, q.Flat)
	}
}

// Up returns the relative URL of the scan one level up, in which the scanned prefix is a row. It returns "" if that
// level is the top level.
func (v *keyspaceView) Up() string {
	within := bytes.TrimSuffix(v.query.Within, []byte("/"))
	if end := bytes.LastIndexByte(within, '/'); end > 0 {
		return v.Open(within[:end+1])
	}
	return ""
}

// link returns the relative URL of a scan. A depth of 0 is left out of the URL, which selects the default depth.
func (v *keyspaceView) link(within []byte, depth int, flat bool) string {
	link := fmt.Sprintf("?top=%d&within_base64=%s", v.query.Top, base64.RawURLEncoding.EncodeToString(within))
	if depth > 0 {
		link += fmt.Sprint("&depth=", depth)
	}
	if flat {
		link += "&flat=true"
	}
	return link
}

// partsOf returns the number of complete path segments in a prefix. A segment is complete if a '/' follows it.
func partsOf(prefix []byte) int {
	return bytes.Count(bytes.TrimPrefix(prefix, []byte("/")), []byte("/"))
}
