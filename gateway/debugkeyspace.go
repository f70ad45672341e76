package gateway

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"strconv"

	"troupe/proto"
	"troupe/storeactor"
)

// keyspacePageView is a report with the links of its HTML form.
type keyspacePageView struct {
	Report *keyspaceView
	Rows   []keyspaceRow
	// Within is the printable prefix that the report is limited to.
	Within string
	// Self, Shallower and Deeper are relative URLs. The last two are empty at the limits of the depth.
	Self, Shallower, Deeper string
}

type keyspaceRow struct {
	Use     useView
	Percent float64
	// Label is set if the row stands for no single prefix. Link leads one level down.
	Label, Link string
}

func viewKeyspacePage(q storeactor.KeyspaceQuery, r *proto.KeyspaceReport) *keyspacePageView {
	link := func(within []byte, step int) string {
		depth := int(r.Depth) + step
		if depth < 1 || depth > storeactor.KeyspaceDepthMax {
			return ""
		}
		return "?" + url.Values{"depth": {strconv.Itoa(depth)}, "top": {strconv.Itoa(cmp.Or(q.Top, keyspaceTopDefault))},
			"within_base64": {base64.RawURLEncoding.EncodeToString(within)}}.Encode()
	}
	v := &keyspacePageView{Report: viewKeyspace(r),
		Self: link(q.Within, 0), Shallower: link(q.Within, -1), Deeper: link(q.Within, 1)}
	if len(q.Within) > 0 {
		v.Within = spellKey(q.Within)
	}
	add := func(u useView, label, link string) {
		v.Rows = append(v.Rows, keyspaceRow{u, 100 * float64(u.Bytes) / float64(max(r.Total.Bytes, 1)), label, link})
	}
	for _, u := range v.Report.Prefixes {
		if len(u.Bytes64) == 0 {
			add(u, "keys without a /", "")
		} else {
			add(u, "", link(u.Bytes64, 1))
		}
	}
	if r.OtherPrefixes > 0 {
		add(v.Report.Others, strconv.FormatInt(r.OtherPrefixes, 10)+" other prefixes", "")
	}
	return v
}
