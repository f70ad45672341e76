//go:build compat

package differential

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// The manual states each deliberate difference of exceptions_test.go.
func TestManual_ListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	small, err := os.ReadFile("DIFFERENCES.md")
	if err != nil {
		t.Fatal(err)
	}
	differences := []string{
		"An alarm's action, or the type of a new alarm or permission, is unknown",
		"MemberUpdate has missing or invalid URLs. | rejects the request",
		"You revoke a permission from the role `root`. | rejects the request",
		"A stream with a compacted watch asks for progress. | responds |",
		"RangeStream has a negative limit. | sends chunks",
		"RangeStream has a sort target but no order. | sends each key once",
		"A range has a sort target and a limit, but no order. | sorts, and then applies the limit",
		"A transaction changes a key twice, and a watch asks for `prev_kv`. | sends the value from just before",
		"A denied request also has another fault, such as its size, an alarm",
		"or a negative start revision. | may report the denial",
		"A Txn names no key, and its JWT is outdated or the CORRUPT alarm is raised. | runs the transaction",
		"A stream can carry no further response. | ends the stream",
		"A compaction is at a revision that deleted and re-created a key. | keeps the value",
		"A range has `keys_only`. | includes each key's lease",
	}
	for _, phrase := range manual.Missing(string(page)+string(small), differences...) {
		t.Errorf("neither docs/compatibility.md nor DIFFERENCES.md says %q", phrase)
	}
}
