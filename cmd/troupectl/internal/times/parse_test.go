package times

import (
	"testing"
	"time"
)

func TestParse_RefusesALocalTimeInAnUnknownZone(t *testing.T) {
	now := time.Date(2026, 7, 1, 18, 0, 0, 0, time.UTC)
	for text, local := range map[string]bool{
		"14:02": true, "2026-06-30": true, "14:02 +02:00": false, "14:02 UTC": false, "10 minutes ago": false,
	} {
		for tz, unknown := range map[string]bool{"CET-1CEST": true, "UTC+3": true, "": false, "UTC0": false} {
			if _, err := Parse(text, tz, now); (err != nil) != (local && unknown) {
				t.Errorf("%q with TZ=%s: %v", text, tz, err)
			}
		}
	}
}
