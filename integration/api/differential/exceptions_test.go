//go:build compat

package differential

import (
	"os"
	"testing"

	"troupe/integration/internal/exception"
)

var exceptions exception.List

// The deliberate differences from etcd, which are no limits of troupe. List a new one in manual_test.go too.
var (
	unknownEnum             = exceptions.Add("unknown enum value that would be stored")
	invalidURLs             = exceptions.Add("update of a member to URLs that are none")
	noEffect                = exceptions.Add("change of a user or role that would have no effect")
	progressAfterCompaction = exceptions.Add("progress request beside a watch whose revisions are gone")
	negativeLimit           = exceptions.Add("pieces of a streamed range with a negative limit")
	sortWithoutOrder        = exceptions.Add("keys of a streamed range that names a sort target and no order")
	limitAfterSort          = exceptions.Add("keys of a limited range that names a sort target and no order")
	previousInRevision      = exceptions.Add("previous value of a key that one revision changes twice")
	deniedFirst             = exceptions.Add("a denied request that also fails for another reason")
	deniedWatch             = exceptions.Add("a denied watch with a negative start revision")
	keylessTxn              = exceptions.Add("a txn that names no key")
	idleStreamEnds          = exceptions.Add("end of a half-closed watch stream without watches")
	recreatedKey            = exceptions.Add("compaction at a revision that deleted a key and put it again")
	keysOnlyLeases          = exceptions.Add("leases in a keys-only list")
)

func TestDifferential_ExceptionsQuoteTheirLimits(t *testing.T) {
	if err := exceptions.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
