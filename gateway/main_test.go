package gateway

import (
	"testing"

	"go.uber.org/goleak"

	"troupe/gateway/internal/testmain"
)

// lingering is net/http's sleep of 500 ms before it closes a connection with an unread request. It outlasts goleak's
// patience, and ends by itself.
var lingering = goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait")

func TestMain(m *testing.M) { testmain.Run(m) }
