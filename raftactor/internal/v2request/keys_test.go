package v2request

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestKeys_StayUnlessADeletionIsSure(t *testing.T) {
	options := map[string]string{
		"": "\x32\x00\x38\x00\x60\x00", "prevValue": "\x32\x01x\x38\x00", "prevIndex": "\x38\x09", "recursive": "\x60\x01",
	}
	for requests, want := range map[string]string{
		"PUT /0/version, QGET /1/a, PUT /1":            "",
		"PUT /1/a, DELETE /1/a":                        "",
		"PUT /1/a, DELETE /1/a?prevValue":              "/1/a",
		"PUT /1/a, DELETE /1/a?prevIndex":              "/1/a",
		"PUT /1/a, DELETE /1?recursive":                "/1/a",
		"PUT /1/a/b, DELETE /1/a":                      "/1/a/b",
		"PUT /1/a/b, PUT /1/ab, DELETE /1/a?recursive": "/1/ab",
		"POST /1/queue, DELETE /1/queue":               "/1/queue/",
		"POST /1/queue, DELETE /1/queue?recursive":     "",
	} {
		keys := Keys{}
		for request := range strings.SplitSeq(requests, ", ") {
			method, target, _ := strings.Cut(request, " ")
			path, option, _ := strings.Cut(target, "?")
			data := fmt.Appendf(nil, "\x08\x07\x12%c%s\x1a%c%s%s", len(method), method, len(path), path, options[option])
			if change, ok := ChangeOf(&raftpb.Entry{Data: data}); ok {
				keys.Apply(change)
			}
		}
		if got := strings.Join(slices.Sorted(maps.Keys(keys)), " "); got != want {
			t.Errorf("%s: left %q, want %q", requests, got, want)
		}
	}
}
