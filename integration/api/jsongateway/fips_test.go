//go:build slow

package jsongateway

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

// The IDs of members and the handshake of a websocket use SHA-1, for which this setting makes Go panic.
func TestAMemberServesUnderStrictFIPS(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd panics")
	s := harness.Start(t, harness.Options{Env: []string{"GODEBUG=fips140=only"}})
	response := say(t, s, dial(t, s, "/v3/watch", nil), 1, `{"create_request": {"key": "aw=="}}`)
	if !strings.Contains(response, `"created"`) {
		t.Errorf("the watch answers %s", response)
	}
	peers := []string{"http://" + harness.FreeAddress(t)}
	if _, err := s.Client(t).MemberAddAsLearner(harness.Context(t, limit), peers); err != nil {
		t.Error(err)
	}
}
