package exception

import (
	"testing"
	"testing/fstest"
)

func TestCheckQuotes_AcceptsOnlyThePageOfKnownLimits(t *testing.T) {
	var list List
	list.Add("the checker cannot tell")
	list.AddLimit("late", "may be late")
	for _, page := range []string{limitsPage, "docs/clients.md", "CHANGELOG.md"} {
		repository := fstest.MapFS{limitsPage: {Data: []byte("It is never late.")}}
		repository[page] = &fstest.MapFile{Data: []byte("It may be late.")}
		if err := list.CheckQuotes(repository); (err == nil) != (page == limitsPage) {
			t.Errorf("the limit is in %s: %v", page, err)
		}
	}
	if list.CheckQuotes(fstest.MapFS{}) == nil {
		t.Error("a missing page was accepted")
	}
}

func TestCheckQuotes_RefusesADescriptionThatCitesAPage(t *testing.T) {
	var list List
	list.Add("see docs/clients.md")
	if list.CheckQuotes(fstest.MapFS{limitsPage: {}}) == nil {
		t.Error("the description was accepted")
	}
}

func TestTally_PrintsWhatWasUsed(t *testing.T) {
	var list List
	var tally Tally
	tally.If(list.Add("unused"), false)
	tally.If(list.Add("rare"), true)
	tally.Add(list.Add("common"), 12)
	if got := tally.String(); got != "excused     12: common\nexcused      1: rare" {
		t.Errorf("got\n%s", got)
	}
}
