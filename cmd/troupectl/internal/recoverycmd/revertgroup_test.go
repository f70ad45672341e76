package recoverycmd

import (
	"strings"
	"testing"
)

// grouped returns keys of one letter each, which are all to be overwritten, after transactions on some of them.
func grouped(names string, transactions ...string) (keys []*revertKey) {
	for _, name := range names {
		keys = append(keys, &revertKey{key: string(name), planned: actionOverwrite})
	}
	for _, transaction := range transactions {
		var changed []*revertKey
		for _, name := range transaction {
			changed = append(changed, keys[strings.IndexRune(names, name)])
		}
		tie(changed, "")
	}
	return keys
}

func spell(batches ...[]*revertKey) (text string) {
	for _, batch := range batches {
		for _, k := range batch {
			text += k.key
		}
		text += " "
	}
	return strings.TrimSpace(text)
}

func TestBatches_DivideOnlyAGroupThatIsTooLarge(t *testing.T) {
	for want, transactions := range map[string][]string{
		"abc def":  nil,
		"afb cde":  {"af"},
		"ab cf de": {"cf", "de"},
		"a bcd ef": {"bc", "de", "cd"},
		"abc edf":  {"ab", "bce", "df"},
		"a bdf ce": {"bd", "fb", "ce"},
	} {
		got := spell(batchesOf(byGroup(grouped("abcdef", transactions...)), 3, txnBytesMax)...)
		if got != want {
			t.Errorf("%v: got %q, want %q", transactions, got, want)
		}
	}
}

func TestHalves_AreCutBetweenGroups(t *testing.T) {
	for transaction, want := range map[string]int{"abcd": 4, "bcd": 1, "de": 2, "abcde": 2} {
		if got := cutBetweenGroups(grouped("abcde", transaction), 2, 5); got != want {
			t.Errorf("%s: the cut is at %d, want %d", transaction, got, want)
		}
	}
}

func TestGroups_StayWhenAClientWritesOneOfTheirKeysAfterThePlan(t *testing.T) {
	plan := revertPlan{keys: grouped("abcde", "ab", "bc")}
	plan.keys[0].outcome = actionKeep
	plan.keys[3].outcome = actionKeep
	dropBrokenGroups(plan.keys)
	if got := spell(pending(plan.keys)); got != "e" || plan.halfUndone() != nil {
		t.Errorf("%q is still to be written", got)
	}
	plan.keys[2].outcome = actionOverwrite // by another batch
	if plan.halfUndone() != plan.keys[0] {
		t.Error("a group that is undone in part goes unnoticed")
	}
}
