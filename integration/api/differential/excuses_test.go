//go:build compat

package differential

import (
	"os"
	"testing"

	"troupe/integration/internal/exception"
)

var excuses exception.List

// The deliberate differences from etcd, which are no limits of troupe. List a new one in manual_test.go too.
var (
	unknownEnum             = excuses.Add("unknown enum value that would be stored")
	invalidURLs             = excuses.Add("update of a member to URLs that are none")
	noEffect                = excuses.Add("change of a user or role that would have no effect")
	progressAfterCompaction = excuses.Add("progress request beside a watch whose revisions are gone")
	negativeLimit           = excuses.Add("pieces of a streamed range with a negative limit")
	sortWithoutOrder        = excuses.Add("keys of a streamed range that names a sort target and no order")
	limitAfterSort          = excuses.Add("keys of a limited range that names a sort target and no order")
	previousInRevision      = excuses.Add("previous value of a key that one revision changes twice")
	deniedFirst             = excuses.Add("a denied request that also fails for another reason")
	deniedWatch             = excuses.Add("a denied watch with a negative start revision")
	keylessTxn              = excuses.Add("a txn that names no key")
	idleStreamEnds          = excuses.Add("end of a half-closed watch stream without watches")
	recreatedKey            = excuses.Add("compaction at a revision that deleted a key and put it again")
	keysOnlyLeases          = excuses.Add("leases in a keys-only list")
)

func TestDifferential_ExcusesQuoteTheirLimits(t *testing.T) {
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
