package history

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// forkedHistory builds a history from steps that take a second each:
//
//	m1 puts a     the put gets the revision after those of the member's last read
//	m1 reads a b  the keys have the revisions 2 and 3; a dash stands for a revision without a key
//	m1 restarts
//	m1 apart      from now on
//	all lose      anything
//	all keep      what was shown so far, in any later loss
func forkedHistory(steps string) *history {
	h := &history{Prefix: "k/"}
	revisions := map[string]int64{}
	var since time.Duration
	for _, member := range []string{"m1", "m2"} {
		h.periods = append(h.periods, &period{condition: Ready, member: member, end: never})
		revisions[member] = 1
	}
	for i, step := range strings.Split(steps, ", ") {
		words := strings.Fields(step)
		member := words[0]
		now := time.Duration(i+1) * time.Second
		c := &call{member: member, begin: now, end: now + time.Millisecond}
		switch words[1] {
		case "puts":
			revisions[member]++
			c.request = &pb.PutRequest{Key: []byte("k/" + words[2])}
			c.response = &pb.PutResponse{Header: &pb.ResponseHeader{Revision: revisions[member]}}
			h.calls = append(h.calls, c)
		case "reads":
			revisions[member] = int64(len(words) - 1)
			c.request = &pb.RangeRequest{Key: []byte("k/"), RangeEnd: []byte("k0")}
			c.response = &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: revisions[member]}, Kvs: inOrder(words[2:])}
			h.calls = append(h.calls, c)
		case "restarts":
			h.covering(Ready, member, now, now).end = now
			h.periods = append(h.periods, &period{condition: Ready, member: member, begin: now, end: never})
		case "apart":
			h.allowances = append(h.allowances, &allowance{member: member, begin: now, end: never})
		case "lose":
			h.allowances = append(h.allowances, &allowance{since: since, begin: now})
		case "keep":
			since = now
		}
	}
	return h
}

func inOrder(names []string) (kvs []*mvccpb.KeyValue) {
	for i, name := range names {
		revision := int64(i + 2)
		if name != "-" {
			kvs = append(kvs,
				&mvccpb.KeyValue{Key: []byte("k/" + name), CreateRevision: revision, ModRevision: revision, Version: 1})
		}
	}
	return kvs
}

func TestCheckForks(t *testing.T) {
	for steps, want := range map[string]string{
		"m1 puts a, m2 reads a, m2 puts b, m1 reads a b":                      "",
		"m1 puts a, m2 reads":                                                 "later m2 lacks it",
		"m1 puts a, all lose, m2 reads, m2 puts b, m1 reads b":                "",
		"m1 puts a, all keep, m1 puts b, all lose, m2 reads a":                "",
		"m1 puts a, all keep, m1 puts b, all lose, m2 reads":                  "later m2 lacks it",
		"all lose, m1 puts a, m2 reads":                                       "later m2 lacks it",
		"m1 puts a, all lose, m2 reads, m1 reads a":                           "members of one cluster differ",
		"m1 puts a, all lose, m2 reads, m1 restarts, m1 reads a":              "",
		"m1 puts a, m2 apart, m2 reads, m2 puts b, m1 reads a":                "",
		"m1 puts a, m2 reads, m2 apart":                                       "later m2 lacks it",
		"m1 puts a, m2 apart, m2 reads - a":                                   "one write appears as",
		"m1 reads a c, all lose, m2 apart, m2 reads b c":                      "two histories are mixed",
		"m1 reads a, all lose, m2 reads, m1 restarts, m1 reads a, m2 reads b": "later m2 lacks it",
	} {
		result := checkForks(forkedHistory(steps))
		found := slices.ContainsFunc(result.Violations, func(v Violation) bool { return strings.Contains(v.Error(), want) })
		if found != (want != "") {
			t.Errorf("%s: want %q, got %v", steps, want, result.Violations)
		}
	}
}
