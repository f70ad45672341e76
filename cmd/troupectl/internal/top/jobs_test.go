package top

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

func TestFrame_ShowsJobs(t *testing.T) {
	var p page
	if err := json.Unmarshal([]byte(`{"actors": [
		{"name": "raft", "condition": "calm", "fill": 0.1},
		{"name": "member", "condition": "calm", "jobs": [{"name": "watch", "age_seconds": 3600}]},
		{"name": "backend", "condition": "calm", "jobs": [{"name": "hash", "age_seconds": 2.5, "stuck_after_seconds": 30}]},
		{"name": "archive", "condition": "job stuck", "jobs": [{"name": "list\u001b", "age_seconds": 0.2},
			{"name": "upload", "age_seconds": 90, "silent_seconds": 40, "stuck_after_seconds": 30, "stuck": true}]},
		{"name": "store", "condition": "stuck"}]}`), &p); err != nil {
		t.Fatal(err)
	}
	f := frame{Members: []member{{Name: "m1", State: stateUp, health: health{Healthy: true}, actors: p.Actors}}}
	f.rank()
	var order []string
	for _, a := range f.Actors {
		order = append(order, a.Name)
	}
	if got := strings.Join(order, " "); got != "store archive backend raft member" {
		t.Errorf("the order is %s", got)
	}
	const note = `m1: job "upload" of archive has run for 1m30s, with no progress for 40s`
	for width, parts := range map[int][]string{
		80:  {note, "m1 job stuck", "backend [hash 2.5s]"},
		200: {note, "archive [upload 1m30s, silent for 40s; list", "member [watch 1h0m0s]"},
	} {
		shown := regexp.MustCompile(`(\x1b\[\d*[mHK]| )+`).ReplaceAllString(paint("title", &f, width, 24, true), " ")
		for _, part := range parts {
			if !strings.Contains(shown, part) || strings.Contains(shown, "\x1b") || strings.Contains(shown, "unhealthy") {
				t.Errorf("%d columns: want %q, escaped and healthy: %q", width, part, shown)
			}
		}
	}
}
