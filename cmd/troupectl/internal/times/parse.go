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

// Parse refuses a local time if Go has silently taken UTC for the variable TZ, as it does for CET-1CEST.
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

// ParseStart is Parse for the start of a list of changes. A time to come, as from a wrong zone, would hide them all.
func ParseStart(text, tz string, now time.Time) (time.Time, error) {
	t, err := Parse(text, tz, now)
	if err == nil && t.After(now) {
		return t, errors.New("is in the future")
	}
	return t, err
}
