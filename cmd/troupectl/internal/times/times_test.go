package times

import (
	"strings"
	"testing"
	"time"

	"troupe/proto"
)

var noon = time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)

// response makes notes of a revision and its two ages in seconds.
func response(notes ...[3]int64) *proto.RevisionTimesResponse {
	r := &proto.RevisionTimesResponse{ClusterId: 1}
	for _, n := range notes {
		r.Notes = append(r.Notes, &proto.RevisionNote{Revision: n[0], MinAgeMs: n[1] * 1000, NextMaxAgeMs: n[2] * 1000})
	}
	return r
}

func responseWith(notes ...[3]int64) Response { return newResponse(response(notes...), noon, noon) }

// twoLeaders changed over while the cluster was idle at revision 20. Nobody has noted the revisions from 31 to 39.
func twoLeaders() Table {
	return Merge([]Response{
		responseWith([3]int64{20, 400, 302}, [3]int64{30, 300, 300}, [3]int64{40, 60, 2}),
		responseWith([3]int64{10, 86400, 602}, [3]int64{20, 600, 500}),
		responseWith(),
	}, noon)
}

func TestOf_ShowsOnlyWhatTheNotesProve(t *testing.T) {
	for revision, want := range map[int64]string{
		10: "before 2027-01-02 12:00:00", 11: "11:49:59", 20: "11:49:59", 21: "11:54:59",
		35: "11:55:00 to 11:59:00", 41: "11:59:59",
	} {
		if got := twoLeaders().Of(revision).Text(noon); got != want {
			t.Errorf("revision %d: %s, want %s", revision, got, want)
		}
	}
}

func TestSince_OmitsOnlyWhatIsProvenOlder(t *testing.T) {
	for _, c := range []struct {
		ago   time.Duration
		first int64
		exact bool
	}{
		{48 * time.Hour, 1, false},
		{time.Hour, 11, true}, {600 * time.Second, 11, true}, {450 * time.Second, 21, true},
		{2 * time.Minute, 31, false}, {time.Second, 41, true},
	} {
		if first, exact := twoLeaders().Since(noon.Add(-c.ago)); first != c.first || exact != c.exact {
			t.Errorf("%+v: got %d, %v", c, first, exact)
		}
	}
}

func TestResponse_ASlowCallWidensTheSpan(t *testing.T) {
	slow := newResponse(response([3]int64{1, 2, 2}, [3]int64{2, 1, 1}), noon.Add(-10*time.Second), noon)
	if got := Merge([]Response{slow}, noon).Of(2).Text(noon); got != "11:59:48 to 11:59:59" {
		t.Error(got)
	}
}

func TestMerge_SaysWhyATimeIsUnknown(t *testing.T) {
	for advice, responses := range map[string][]Response{
		"only troupe 0.10":   {{unsupported: true}},
		"another may know":   {responseWith(), {unsupported: true}},
		"have answered":      {responseWith(), {}},
		"different clusters": {responseWith([3]int64{9, 1, 1}), {served: true, cluster: 2}},
		"times for a day":    {responseWith([3]int64{4, 1, 1}), responseWith([3]int64{9, 60, 60})},
	} {
		table := Merge(responses, noon)
		if got := table.Of(5).Text(noon); got != "unknown" || !strings.Contains(table.Advice, advice) {
			t.Errorf("%s: got %s, and %q", advice, got, table.Advice)
		}
	}
}

func TestParseStart_RefusesWhatWouldListNothing(t *testing.T) {
	for text, valid := range map[string]bool{"10m": true, "11:00 UTC": true, "": false, "10": false, "2030-01-01": false} {
		if _, err := ParseStart(text, "", noon); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}
