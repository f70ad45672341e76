//go:build compat

package differential

import (
	"os"
	"testing"

	"troupe/integration/internal/excuse"
)

const differencesPage = "docs/compatibility.md"

var excuses excuse.List

// The deliberate differences from etcd, each with its row in the manual.
var (
	unknownEnum = excuses.Add("unknown enum value that would be stored",
		differencesPage, "An alarm's action, or the type of a new alarm or permission, is unknown")
	invalidURLs = excuses.Add("update of a member to URLs that are none",
		differencesPage, "MemberUpdate has missing or invalid URLs. | refuses it")
	progressAfterCompaction = excuses.Add("progress request beside a watch whose revisions are gone",
		differencesPage, "A stream with a compacted watch asks for progress. | answers |")
	negativeLimit = excuses.Add("pieces of a streamed range with a negative limit",
		differencesPage, "RangeStream has a negative limit. | sends chunks")
	sortWithoutOrder = excuses.Add("keys of a streamed range that names a sort target and no order",
		differencesPage, "RangeStream has a sort target but no order. | sends each key once")
	deniedFirst = excuses.Add("a denied request that also fails for another reason",
		differencesPage, "A denied request also has another fault, such as its size, an alarm")
	deniedWatch = excuses.Add("a denied watch with a negative start revision",
		differencesPage, "or a negative start revision. | may report the denial")
	keylessTxn = excuses.Add("a txn that names no key",
		differencesPage, "A Txn names no key, and meets an outdated JWT or the CORRUPT alarm. | answers it")
	idleStreamEnds = excuses.Add("end of a half-closed watch stream without watches",
		differencesPage, "A stream can carry no further response. | ends it")
	recreatedKey = excuses.Add("compaction at a revision that deleted a key and put it again",
		differencesPage, "A compaction is at a revision that deleted and re-created a key. | keeps the value")
	keysOnlyLeases = excuses.Add("leases in a keys-only list",
		differencesPage, "A range has `keys_only`. | names each key's lease")
)

func TestDifferential_ExcusesQuoteTheManual(t *testing.T) {
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
