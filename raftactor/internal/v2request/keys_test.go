package v2request

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// options are fields of a request, as they are encoded.
var options = map[string]string{
	"": "\x32\x00\x38\x00\x60\x00", "x": "\x22\x01x", "y": "\x22\x01y", "dir": "\x28\x01", "recursive": "\x60\x01",
	"was-x": "\x32\x01x", "was-y": "\x32\x01y", "prevIndex": "\x38\x09", "new": "\x40\x00", "exists": "\x40\x01",
	"until-5": "\x48\x05", "until-9": "\x48\x09", "at-4": "\x78\x04", "at-6": "\x78\x06", "refresh": "\x88\x01\x01",
}

// follow applies requests, in whose paths # begins the name of an in-order key, and returns the keys that are left.
func follow(keys *Keys, requests string) string {
	for request := range strings.SplitSeq(requests, ", ") {
		method, target, _ := strings.Cut(request, " ")
		path, query, _ := strings.Cut(strings.ReplaceAll(target, "#", strings.Repeat("0", inOrderDigits-1)), "?")
		data := fmt.Appendf(nil, "\x08\x07\x12%c%s\x1a%c%s", len(method), method, len(path), path)
		for option := range strings.SplitSeq(query, "&") {
			data = append(data, options[option]...)
		}
		if change, ok := ChangeOf(&raftpb.Entry{Data: data}); ok {
			keys.Apply(change)
		}
	}
	return strings.Join(keys.Paths(), " ")
}

func TestKeys_StayUnlessTheyAreGone(t *testing.T) {
	for _, c := range [][2]string{
		{"PUT /0/version, QGET /1/a, PUT /1, PUT /1/d?dir", ""},
		{"PUT /1/a, DELETE /1/a", ""},
		{"PUT /1/a, DELETE /1/a?prevIndex", "/1/a"},
		{"PUT /1/a, DELETE /1?recursive", "/1/a"},
		{"PUT /1/a/b, DELETE /1/a", "/1/a/b"},
		{"PUT /1/a/b, PUT /1/ab, DELETE /1/a?recursive", "/1/ab"},

		{"PUT /1/a?x, DELETE /1/a?was-x", ""},
		{"PUT /1/a?x, DELETE /1/a?was-y", "/1/a"},
		{"PUT /1/a?x, DELETE /1/a?was-x&prevIndex", "/1/a"},
		{"PUT /1/a?x, PUT /1/a?y, DELETE /1/a?was-y", ""},
		{"PUT /1/a?x&new, PUT /1/a?y&new, DELETE /1/a?was-y", "/1/a"},
		{"PUT /1/a?x, PUT /1/a?y&was-x, DELETE /1/a?was-y", ""},
		{"PUT /1/a?x, PUT /1/a?y&was-x, DELETE /1/a?was-x", "/1/a"},
		{"PUT /1/a?x, PUT /1/a?y&prevIndex, DELETE /1/a?was-y", "/1/a"},
		{"PUT /1/a?x, PUT /1/a?refresh&was-x, DELETE /1/a?was-x", ""},
		{"PUT /1/a?y&exists, PUT /1/b?y&was-x, PUT /1/c?y&was-x&new", "/1/c"},

		{"PUT /1/a?until-5, SYNC ?at-4", "/1/a"},
		{"PUT /1/a?until-5, PUT /1/b, SYNC ?at-6", "/1/b"},
		{"PUT /1/a?until-5, PUT /1/a?refresh&until-9, SYNC ?at-6", "/1/a"},
		{"PUT /1/a, PUT /1/a?new&until-5, SYNC ?at-6", "/1/a"},

		{"POST /1/q, DELETE /1/q?dir", "/1/q/"},
		{"POST /1/q, DELETE /1/q?recursive", ""},
		{"POST /1/q, DELETE /1/q/#4, DELETE /1/q?dir", ""},
		{"POST /1/q, POST /1/q, DELETE /1/q/#4, DELETE /1/q/#4", "/1/q/"},
		{"POST /1/q, PUT /1/q/#4, DELETE /1/q/#4, DELETE /1/q/other", "/1/q/"},
		{"POST /1/q?until-5, PUT /1/q/#4?exists, SYNC ?at-6", "/1/q/"},
		{"POST /1", "/1/"},
		{"POST /1, DELETE /1/#4", ""},
	} {
		keys := &Keys{}
		if got := follow(keys, c[0]); got != c[1] || keys.Any() != (got != "") {
			t.Errorf("%s: left %q, want %q", c[0], got, c[1])
		}
	}
}

func TestKeys_OfASnapshotHaveTheirValueAndExpiry(t *testing.T) {
	keys := &Keys{}
	keys.Add("/1/a", "x", time.Time{})
	keys.Add("/1/b", "y", time.Time{})
	keys.Add("/1/c", "y", time.Unix(0, 5))
	if got := follow(keys, "DELETE /1/a?was-x, DELETE /1/b?was-x, SYNC ?at-6"); got != "/1/b" {
		t.Errorf("left %q", got)
	}
}
