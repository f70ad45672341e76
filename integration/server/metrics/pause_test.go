//go:build slow

package metrics

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

func TestMetrics_ShowAPauseOfTheProcess(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd lacks the metric")
	const frozen = 2 * time.Second
	s := harness.Start(t, harness.Options{})
	s.Freeze(t)
	time.Sleep(frozen)
	s.Thaw()
	harness.Eventually(t, limit, "the pause is shown", func() error {
		response, err := http.Get(s.HTTPURL() + "/debug/actors")
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		page, err := io.ReadAll(response.Body)
		values := scrape(t, s).values
		count, longest := values["troupe_process_pauses_total"], values["troupe_process_longest_pause_seconds"]
		if count == 0 || longest < 0.9*frozen.Seconds() || !strings.Contains(string(page), "the process was paused for") ||
			!s.Log().Contains("the process was paused") {
			return fmt.Errorf("%v pauses of at most %v s, and the page:\n%s", count, longest, page)
		}
		return err
	})
}
