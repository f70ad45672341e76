package replay

import (
	"errors"
	"regexp"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 12, 26, 15, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"2026-12-26T14:02:05.25Z": "26 14:02:05.25", "2026-12-26 14:02:05-01:00": "26 15:02:05",
		"2026-12-26 14:02": "26 13:02:00", "2026-12-26 14:02:05": "26 13:02:05", "2026-12-26T14:02Z": "26 14:02:00",
		"2026-12-26 14:02 UTC": "26 14:02:00", " 2026-12-26  14:02:05 +0530 ": "26 08:32:05",
		"2026-12-26 14:02:05.5 +0100 CET": "26 13:02:05.5", "2026-12-26 14:02:05,5-03": "26 17:02:05.5",
		"2026-12-26": "25 23:00:00", "2026-12-26 UTC": "26 00:00:00", "2026-12-26 -0200": "26 02:00:00",
		"14:02": "26 13:02:00", "9:05:07": "26 08:05:07", "2:02 PM": "26 13:02:00", "13:59 utc": "26 13:59:00",
		"today 14:02": "26 13:02:00", "Yesterday 18:24": "25 17:24:00", "01:00 +1200": "26 13:00:00",
		"90m": "26 12:30:00", "-1h": "26 13:00:00", "2d1h ago": "24 13:00:00", "2d": "24 14:00:00", "1.5h": "26 12:30:00",
		"10 minutes ago": "26 13:50:00", "an hour ago": "26 13:00:00", "1 week, 2 days and 3 secs ago": "17 13:59:57",
		"500ms": "26 13:59:59.5", "@1798293725": "26 14:02:05", "@1798293725.25": "26 14:02:05.25",
	} {
		at, err := ParseTime(text, now)
		if got := at.UTC().Format("02 15:04:05.999"); err != nil || got != want {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "0", "0s", "4711", "d", "ago", "UTC", "+0100", "0001-01-01T00:00:00Z", "2026-02-30", "24:00",
		"13:00 pm", "14:02 UTC+1", "14:02 +9900", "2026-12-26-14:02", "12/11/2026", "1M", "2 months ago",
		"in 10 minutes", "1h-5m", "99999999999d", "5000w 5000w 5000w", "@", "@-1", "@1798293725000", "1798293725",
		"Sat Dec 26 14:02:05 UTC 2026", "Sat, 26 Dec 2026 14:02:05 +0545",
	} {
		if at, err := ParseTime(text, now); !errors.Is(err, errNotATime) {
			t.Errorf("%q: got %v, %v", text, at, err)
		}
	}
}

func TestParseTime_NeverGuesses(t *testing.T) {
	for _, c := range []struct{ zone, text, want string }{
		{"Europe/Berlin", "2026-10-25 02:30", `twice.*2026-10-25T02:30:00\+02:00 .*2026-10-25T02:30:00\+01:00 `},
		{"Europe/Berlin", "02:00", `twice`},
		{"Europe/Berlin", "yesterday", `needs a time of day`},
		{"Europe/Berlin", "12:02 CET", `zone name`},
		{"Europe/Berlin", "2026-10-24 14:02:05 Europe/Berlin", `zone name`},
		{"Europe/Berlin", "2026-03-29 02:30", `does not occur.*T02:30:00\+01:00 .*T02:30:00\+02:00 `},
		{"America/New_York", "2026-11-01 01:30", `twice.*-04:00 .*-05:00 `},
		{"Australia/Lord_Howe", "2026-04-05 01:45", `twice.*\+11:00 .*\+10:30 `},
		{"America/Santiago", "2026-09-06", `does not occur`},
		{"Europe/Berlin", "18:24", `still to come today.*13:00:00 \+01:00.*"yesterday 18:24"`},
		{"Europe/Berlin", "2026-10-25 01:59:59", `^2026-10-24T23:59:59Z$`},
		{"Europe/Berlin", "2026-10-25 03:00", `^2026-10-25T02:00:00Z$`},
		{"Europe/Berlin", "2026-03-29 03:00", `^2026-03-29T01:00:00Z$`},
		{"Europe/Berlin", "2026-10-25T02:30:00+02:00", `^2026-10-25T00:30:00Z$`},
		{"Europe/Berlin", "yesterday 13:00", `^2026-10-24T11:00:00Z$`},
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		at, err := ParseTime(c.text, time.Date(2026, 10, 25, 13, 0, 0, 0, zone))
		got := at.UTC().Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !regexp.MustCompile("(?s)" + c.want).MatchString(got) {
			t.Errorf("%q in %s: got %s, want %s", c.text, c.zone, got, c.want)
		}
	}
}
