package backupactor

import (
	"encoding/json"
	"testing"

	"troupe/cmd/internal/backup/continuous"
)

// No release's recorded data has a requested base. Without these fields, a member would report an accepted loss again.
func TestAcceptedLoss_IsReadAsAReleaseStoresIt(t *testing.T) {
	var base continuous.Base
	if err := json.Unmarshal([]byte(`{"requested":true}`), &base); !base.Requested {
		t.Errorf("the base is %+v (error: %v)", base, err)
	}
	var m memory
	const stored = `{"retention_ns":5,"accepted":{"index":7,"revision":3,"time":"2027-01-09T15:18:35.705Z"}}`
	if err := json.Unmarshal([]byte(stored), &m); m.Retention != 5 || m.Accepted.Index != 7 {
		t.Errorf("the memory is %+v (error: %v)", m, err)
	}
}
