package times

import (
	"errors"
	"fmt"
	"regexp"
	"time"

	"troupe/cmd/internal/backup/replay"
)

// meansUTC matches the values of TZ for which UTC is right, even without a database of zones.
var meansUTC = regexp.MustCompile(`^:?((Etc/)?(UTC|GMT)([+-]?0+)?|/etc/localtime)?$`)

// Parse parses a time that the user has typed. tz is the value of the TZ variable. Go silently falls back to UTC for a
// TZ that it cannot load, such as CET-1CEST. In that case Parse rejects any text whose meaning depends on the local
// zone.
func Parse(text, tz string, now time.Time) (time.Time, error) {
	t, err := replay.ParseTime(text, now)
	if err != nil || now.Location().String() != "UTC" || meansUTC.MatchString(tz) {
		return t, err
	}
	elsewhere, err := replay.ParseTime(text, now.In(time.FixedZone("", 3600)))
	if err != nil || !elsewhere.Equal(t) {
		return t, fmt.Errorf("is a local time, but TZ=%s names no installed zone; add an offset such as +01:00, or "+
			"set TZ to a name such as Europe/Berlin", tz)
	}
	return t, nil
}

// ParseStart is like Parse, for the start time of a list of changes. It rejects a time in the future, which may come
// from a wrong time zone and would hide all changes.
func ParseStart(text, tz string, now time.Time) (time.Time, error) {
	t, err := Parse(text, tz, now)
	if err == nil && t.After(now) {
		return t, errors.New("is in the future")
	}
	return t, err
}
