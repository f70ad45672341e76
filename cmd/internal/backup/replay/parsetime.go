package replay

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// TimeForms lists the formats that ParseTime accepts, for use in messages.
const TimeForms = `"2026-12-26 14:02[:05] [UTC|+0100]", RFC 3339, a date, "[yesterday] 14:02", ` +
	`"10 minutes ago", 90m, 2d or @SECONDS`

var (
	errNotATime = errors.New("is not a time; use " + TimeForms)
	errZoneName = errors.New("ends with a zone name; use UTC, an offset such as +0100, or no zone for local time")
)

var (
	// dayAndClock matches a day, a time of day and a time zone, all in lower case. Each of the three may be missing. A
	// zone name after an offset, as in "+0100 CET", is accepted and ignored.
	dayAndClock = regexp.MustCompile(`^(\d{4}-\d\d-\d\d|today|yesterday)?[ t]?` +
		`(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[ap]m)?)? ?(?:(z|utc|gmt)|([+-]\d\d(?::?\d\d)?)(?: [a-z]{3,5})?)?$`)
	// zoneName matches a time of day that is followed by a name such as CET or Europe/Berlin.
	zoneName = regexp.MustCompile(`\d:\d\d(?:[.,]\d+)?(?: ?[ap]m)? (?:[a-z]{3,5}|[a-z]+/[a-z_/]+)$`)
	// unixSeconds matches @SECONDS. It allows at most 11 digits, so that a timestamp in milliseconds does not match.
	unixSeconds = regexp.MustCompile(`^@(\d{1,11})(?:\.(\d{1,9}))?$`)
	// amountAndUnit matches the first amount and unit of a duration, such as "1h" in "1h30m".
	amountAndUnit = regexp.MustCompile(`^(\d+\.?\d*|\.\d+|an? ) ?([a-zµμ]+),? ?(?:and )?`)
)

const day = 24 * time.Hour

var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day, "w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

// agoMax keeps a sum of durations from overflowing.
const agoMax = 100 * 365 * day

// ParseTime parses a time in one of the TimeForms. A time without a zone is taken to be in the zone of now. An error is
// phrased to follow the input in a sentence, as in `"soon" is not a time`.
func ParseTime(text string, now time.Time) (time.Time, error) {
	text = strings.Join(strings.Fields(text), " ")
	if ago, ok := parseAgo(text); ok {
		return now.Add(-ago), nil
	}
	if match := unixSeconds.FindStringSubmatch(text); match != nil {
		seconds, _ := strconv.ParseInt(match[1], 10, 64) // the digits fit
		nanoseconds, _ := strconv.ParseInt((match[2] + "000000000")[:9], 10, 64)
		return time.Unix(seconds, nanoseconds).In(now.Location()), nil
	}
	match := dayAndClock.FindStringSubmatch(strings.ToLower(text))
	if match == nil && zoneName.MatchString(strings.ToLower(text)) {
		return time.Time{}, errZoneName
	} else if match == nil {
		return time.Time{}, errNotATime
	}
	date, clock, zone := match[1], match[2], match[3]+match[4]
	// Without a time of day, some input is ambiguous. "yesterday" could mean the day's start, its end or 24 hours ago. In
	// "2026-12-26-14:02", the "-14:02" is probably a time of day, and not a zone offset.
	if clock == "" && (date == "today" || date == "yesterday") {
		return time.Time{}, fmt.Errorf("needs a time of day, as in %q", date+" 14:02")
	}
	if clock == "" && (date == "" || strings.Contains(text, date+"-")) {
		return time.Time{}, errNotATime
	}
	location, ok := parseZone(zone, now.Location())
	if !ok {
		return time.Time{}, errNotATime
	}
	wall, ok := parseWall(date, clock, now.In(location))
	if !ok {
		return time.Time{}, errNotATime
	}
	t, err := inZone(wall, location)
	switch {
	case err != nil:
		return time.Time{}, err
	case t.IsZero(): // in a Target, the zero time would mean the latest state
		return time.Time{}, errNotATime
	case date == "" && t.After(now):
		return time.Time{}, fmt.Errorf("is still to come today, since it is now %s; add a date, or write %q",
			now.In(location).Format("15:04:05 -07:00"), "yesterday "+text)
	}
	return t, nil
}

// parseAgo reads a positive duration such as "1h30m", "-2d" or "1 hour 30 minutes ago".
func parseAgo(text string) (ago time.Duration, ok bool) {
	if strings.Contains(text+" ", "M ") { // in other tools, 1M means a month and not a minute
		return 0, false
	}
	text = strings.TrimPrefix(strings.TrimSuffix(strings.ToLower(text), " ago"), "-")
	for text = strings.TrimPrefix(text, "+"); text != ""; {
		match := amountAndUnit.FindStringSubmatch(text)
		if match == nil {
			return 0, false
		}
		amount, err := strconv.ParseFloat(match[1], 64)
		if strings.HasPrefix(match[1], "a") {
			amount, err = 1, nil
		}
		part := amount * float64(durationUnits[match[2]])
		if err != nil || durationUnits[match[2]] == 0 || part > float64(agoMax-ago) {
			return 0, false
		}
		ago, text = ago+time.Duration(part), text[len(match[0]):]
	}
	return ago, ago > 0
}

// ParseDuration accepts everything that time.ParseDuration accepts, and also positive durations with days or weeks.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if d, ok := parseAgo(text); ok && !strings.HasPrefix(text, "-") {
		return d, nil
	}
	return 0, errors.New("use a positive duration such as 5m, 12h or 1d")
}

func parseZone(zone string, local *time.Location) (*time.Location, bool) {
	switch zone {
	case "":
		return local, true
	case "z", "utc", "gmt":
		return time.UTC, true
	}
	t, err := time.Parse("-0700", (strings.Replace(zone, ":", "", 1) + "00")[:len("-0700")])
	_, offset := t.Zone()
	return time.FixedZone("", offset), err == nil
}

// parseWall parses a date and a time of day without applying a time zone. It returns them as a time in UTC.
func parseWall(date, clock string, now time.Time) (time.Time, bool) {
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
	switch date {
	case "", "today":
		date = today.Format(time.DateOnly)
	case "yesterday":
		date = today.Add(-day).Format(time.DateOnly)
	}
	for _, layout := range []string{"", "15:04", "15:04:05", "3:04pm", "3:04:05pm"} {
		if wall, err := time.Parse(time.DateOnly+"T"+layout, date+"T"+strings.ReplaceAll(clock, " ", "")); err == nil {
			return wall, true
		}
	}
	return time.Time{}, false
}

// inZone returns the instant at which the clocks in zone show the date and time of wall. When the clocks change, a time
// can occur twice or not at all. inZone then returns an error, whereas time.Date would guess.
func inZone(wall time.Time, zone *time.Location) (time.Time, error) {
	reading := func(near time.Time) (t time.Time, occurs bool) {
		_, offset := near.In(zone).Zone()
		t = wall.Add(-time.Duration(offset) * time.Second).In(time.FixedZone("", offset))
		_, actual := t.In(zone).Zone()
		return t, actual == offset
	}
	before, beforeOccurs := reading(wall.Add(-day))
	after, afterOccurs := reading(wall.Add(day))
	problem := "does not occur in local time, because the clocks went forward"
	switch {
	case before.Equal(after), beforeOccurs && !afterOccurs:
		return before, nil
	case afterOccurs && !beforeOccurs:
		return after, nil
	case beforeOccurs:
		problem = "occurs twice in local time, because the clocks went back"
	}
	return time.Time{}, fmt.Errorf("%s; use one of:\n  %s (the offset before the change)\n  %s (the offset after it)",
		problem, before.Format(time.RFC3339Nano), after.Format(time.RFC3339Nano))
}
