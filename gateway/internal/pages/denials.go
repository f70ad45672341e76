package pages

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/authactor"
	"troupe/gateway/internal/usage"
)

// denialsInText is how many denials the text and HTML pages show. The JSON form has all denials.
const denialsInText = 20

// denialView is a client's last denial on this member.
type denialView struct {
	Client     string  `json:"client"`
	Remote     string  `json:"remote"`
	AgeSeconds float64 `json:"age_seconds"`
	Count      int64   `json:"count"`
	Operation  string  `json:"operation"`
	Reason     string  `json:"reason"`
	remedy
}

type denialsShown []denialView

// viewDenials returns each client's last call that was denied for lack of a user or a permission. It runs for every
// request and is not cached like the rest of /debug/clients, because a cached list would still be shown after `auth
// disable`, when anybody may read the page.
func (p *Pages) viewDenials() (_ denialsShown, authEnabled bool) {
	denials, policy := p.cfg.Guard.Denials()
	views := denialsShown{}
	for _, d := range denials {
		views = append(views, denialView{Client: formatKey([]byte(d.Client)), Remote: d.Remote,
			AgeSeconds: time.Since(d.At).Seconds(), Count: d.Count, Operation: d.Operation, Reason: reasonOf(d, policy),
			remedy: remedyFor(d, policy)})
	}
	return views, policy != nil
}

func reasonOf(d usage.Denial, p *authactor.Policy) string {
	if d.User == "" {
		return "has no token, and no certificate that names a user"
	}
	var needs []string
	if d.Needs.Root {
		needs = append(needs, "the root role")
	}
	for _, n := range d.Needs.Ranges {
		needs = append(needs, strings.ToLower(n.Kind.String())+" on "+describeRange(n))
	}
	if d.Needs.More {
		needs = append(needs, "and more")
	}
	if p.User(d.User) == nil {
		return "is no user, and needs " + strings.Join(needs, ", ")
	}
	return "needs " + strings.Join(needs, ", ")
}

// rangeShape classifies a key range by how `role grant-permission` would specify it.
type rangeShape int

const (
	shapeKey rangeShape = iota
	shapeAll
	shapeFromKey
	shapePrefix
	shapeInterval
	// shapeEmpty is a range whose end is not greater than its start.
	shapeEmpty
)

func shapeOf(n authactor.Need) rangeShape {
	switch key, end := string(n.Key), string(n.End); {
	case end == "":
		return shapeKey
	case end == "\x00" && key <= "\x00":
		return shapeAll
	case end == "\x00":
		return shapeFromKey
	case end == clientv3.GetPrefixRangeEnd(key):
		return shapePrefix
	case end > key || isCut(n): // truncated keys may differ only in the part that was cut off
		return shapeInterval
	}
	return shapeEmpty
}

// describeRange describes a key range in words. It quotes every key, so that a key cannot be mistaken for a prefix or
// for a part of the sentence.
func describeRange(n authactor.Need) string {
	switch shapeOf(n) {
	case shapeKey:
		return "the key " + quoteKey(n.Key)
	case shapeAll:
		return "all keys"
	case shapeFromKey:
		return "the keys from " + quoteKey(n.Key) + " on"
	case shapePrefix:
		return "the prefix " + quoteKey(n.Key)
	case shapeInterval, shapeEmpty:
	}
	return "the keys from " + quoteKey(n.Key) + " up to " + quoteKey(n.End)
}

func quoteKey(key []byte) string {
	if len(key) > keyBytesShownMax {
		return strconv.Quote(string(key[:keyBytesShownMax])) + "…"
	}
	return strconv.Quote(string(key))
}

// Newest returns the most recent denials, which the text and HTML pages show.
func (s denialsShown) Newest() denialsShown { return s[:min(len(s), denialsInText)] }

// Call describes the denied call: its operation, remote address and age, and the client's total number of denials.
func (v denialView) Call() string {
	ago := time.Duration(v.AgeSeconds * float64(time.Second)).Round(time.Second)
	return fmt.Sprintf("%s from %s, %s ago, %d in all", v.Operation, cmp.Or(v.Remote, "this machine"), ago, v.Count)
}

func (s denialsShown) writeText(w io.Writer) {
	if len(s) == 0 {
		_, _ = fmt.Fprintln(w, "no denials on this member")
	} else {
		_, _ = fmt.Fprintf(w, "each client's last denial on this member, %d of %d:\n", len(s.Newest()), len(s))
	}
	for _, v := range s.Newest() {
		_, _ = fmt.Fprintf(w, "%s %s (%s)\n", v.Client, v.Reason, v.Call())
		if v.Allowed {
			_, _ = fmt.Fprintln(w, "  it has since been allowed")
		}
		for _, command := range v.Commands {
			_, _ = fmt.Fprintln(w, " ", command)
		}
		for _, note := range v.Notes {
			_, _ = fmt.Fprintln(w, "  #", note)
		}
	}
	_, _ = fmt.Fprint(w, "other members may have further denials; \"troupectl clients --cluster\" asks them all\n\n")
}
