package changes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/troupectl/internal/cli"
)

func event(key string, revision, version int64) *mvccpb.Event {
	return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision, Version: version}}
}

func TestSummary_HasEachKeysLastChangeNewestFirst(t *testing.T) {
	var s Summary
	for _, e := range []*mvccpb.Event{
		event("beat", 2, 7), event("z", 3, 1), event("z", 4, 0), event("a", 4, 1), event("beat", 5, 8),
		event("again", 6, 0), event("again", 7, 1),
	} {
		s.Add(e)
	}
	want := []Key{
		{"again", Created, 7, 2, true}, {"beat", Changed, 5, 2, false}, {"a", Created, 4, 1, false},
		{"z", Deleted, 4, 2, false},
	}
	if !slices.Equal(s.Keys(), want) || len(s.Gaps()) != 0 {
		t.Errorf("keys %v, gaps %q", s.Keys(), s.Gaps())
	}
}

func TestSummary_DropsTheOldestKeysAndSaysSo(t *testing.T) {
	const count, keyBytes = 1000, 50_000
	var s Summary
	for i := range int64(count) {
		s.Add(event(fmt.Sprint(i, strings.Repeat("k", keyBytes)), i+1, 1))
	}
	s.Trim()
	keys := s.Keys()
	if len(keys)*keyBytes > summaryBytesMax || int64(len(keys)) != count-s.Dropped || len(s.Gaps()) != 1 {
		t.Errorf("%d keys are left after revision %d; gaps %q", len(keys), s.Dropped, s.Gaps())
	}
}

func TestSummary_OfALongerPeriodHasNoFewerKeys(t *testing.T) {
	const last = 12
	padding := strings.Repeat("k", summaryBytesMax/4)
	listed := 0
	for first := int64(last); first > 0; first-- {
		var s Summary
		for revision := first; revision <= last; revision++ {
			s.Add(event(fmt.Sprint(revision, padding), revision, 1))
		}
		s.Trim()
		if len(s.Keys()) < listed {
			t.Errorf("from revision %d on it has %d keys, and from the next %d", first, len(s.Keys()), listed)
		}
		listed = len(s.Keys())
	}
}

func TestRevertCommand_NamesExactlyTheKey(t *testing.T) {
	e := cli.New(&cobra.Command{})
	for key, want := range map[string]string{
		"/a $b":  "troupectl revert '/a $b' --to-revision=6",
		"--yes":  "troupectl revert --to-revision=6 -- --yes",
		"a\x00b": "",
	} {
		if got := RevertCommand(e, key, 7); got != want {
			t.Errorf("%q: %s", key, got)
		}
	}
}
