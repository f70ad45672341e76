//go:build slow

package jsongateway

import (
	"fmt"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// A client that closes the request with which it waits for a lock has no place in the line any more.
func TestConcurrency_ClosingARequestGivesUpItsPlace(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{})
	holder := ask(t, s, post("/v3/lock/lock", `{"name":"`+b64("n")+`"}`))
	waiting := s.Converse(t, "/v3/lock/lock")
	waiting.Send(`{"name":"` + b64("n") + `"}`)
	waiting.End()
	places := func(want int) {
		t.Helper()
		harness.Eventually(t, limit, "places in the line", func() error {
			got := ask(t, s, post("/v3/kv/range", `{"key":"`+b64("n/")+`","range_end":"`+b64("n0")+`","count_only":true}`))
			if !strings.Contains(got.body, fmt.Sprintf(`"count":"%d"`, want)) {
				return fmt.Errorf("not %d: %s; the holder got %+v", want, got.body, holder)
			}
			return nil
		})
	}
	places(2)
	waiting.Close()
	places(1)
}
