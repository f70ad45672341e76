package excuse

import (
	"testing"
	"testing/fstest"
)

func TestList_FailsOnceThePageDropsTheLimit(t *testing.T) {
	var list List
	list.Add("late", "page", "may be late")
	for text, stated := range map[string]bool{"It may\n  be late.": true, "It is never late.": false} {
		if err := list.CheckQuotes(fstest.MapFS{"page": {Data: []byte(text)}}); (err == nil) != stated {
			t.Errorf("%q: %v", text, err)
		}
	}
	if list.CheckQuotes(fstest.MapFS{}) == nil {
		t.Error("a missing page was accepted")
	}
}

func TestTally_PrintsWhatWasUsed(t *testing.T) {
	var list List
	var tally Tally
	tally.If(list.Add("unused", "page", "a"), false)
	tally.If(list.Add("rare", "page", "b"), true)
	tally.Add(list.Add("common", "page", "c"), 12)
	if got := tally.String(); got != "excused     12: common (page)\nexcused      1: rare (page)" {
		t.Errorf("got\n%s", got)
	}
}
