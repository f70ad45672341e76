package recoverycmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"troupe/proto/backuphealth"
)

func TestBase_WarnsThatItAcceptsALoss(t *testing.T) {
	for incomplete, want := range map[bool]string{false: "in chain c1-0001\n$", true: "This base accepts that loss"} {
		pages := map[string]any{
			backuphealth.StatusPath: backuphealth.Report{Incomplete: incomplete},
			backuphealth.BasePath:   backuphealth.Base{Chain: "c1-0001"},
		}
		member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = json.NewEncoder(w).Encode(pages[r.URL.Path])
		}))
		expect(t, 0, want, "base", "--endpoints", member.URL)
		member.Close()
	}
}
