package audit

import (
	"strings"
	"testing"
	"time"
)

func TestRecordLine_EscapesControlCharacters(t *testing.T) {
	const raw = "\u009b\x7f\u202e"
	got := recordLine(time.Time{}, &Record{User: raw, Targets: []Target{{Key: []byte(raw)}}})
	if strings.Count(string(got), `"\u009b\u007f\u202e"`) != 2 {
		t.Errorf("got %q", got)
	}
}
