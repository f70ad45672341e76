package replay

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// dateOutput matches what date(1) prints in English, in lower case: all before the zone, the zone, and a final year.
var dateOutput = regexp.MustCompile(`^([a-z]{3},? .* \d\d?:\d\d:\d\d(?: [ap]m)?) ([a-z]{3,4}|[+-]\d{2,4})( \d{4})?$`)

var dateLayouts = []string{"Mon Jan 2 %s 2006", "Mon 2 Jan %s 2006", "Mon 2 Jan 2006 %s"}

// zoneOffsets has the names that the time zone database uses for only one offset today. People write "CET" in summer
// too, so they count only in the output of date.
var zoneOffsets = map[string]string{
	"utc": "+00", "gmt": "+00", "wet": "+00", "west": "+01", "bst": "+01", "cet": "+01", "wat": "+01", "cest": "+02",
	"eet": "+02", "cat": "+02", "sast": "+02", "eest": "+03", "eat": "+03", "idt": "+03", "msk": "+03", "pkt": "+05",
	"wib": "+07", "awst": "+08", "hkt": "+08", "wita": "+08", "jst": "+09", "kst": "+09", "wit": "+09", "acst": "+0930",
	"aest": "+10", "chst": "+10", "acdt": "+1030", "aedt": "+11", "nzst": "+12", "nzdt": "+13",
	"ndt": "-0230", "adt": "-03", "nst": "-0330", "ast": "-04", "edt": "-04", "est": "-05", "mdt": "-06", "mst": "-07",
	"pdt": "-07", "akdt": "-08", "akst": "-09", "hdt": "-09", "hst": "-10", "sst": "-11",
}

// parseDateOutput reads a match of dateOutput.
func parseDateOutput(match []string) (time.Time, error) {
	wall, ok := parseDateWall(strings.Replace(match[1], ",", "", 1) + match[3])
	if !ok {
		return time.Time{}, errNotATime
	}
	offset, named := zoneOffsets[match[2]]
	if !named {
		offset = match[2]
	}
	zone, ok := parseZone(offset, nil)
	if !ok {
		return time.Time{}, fmt.Errorf("has the zone %s, which does not name one offset; write an offset such as -0600 "+
			"in its place", strings.ToUpper(match[2]))
	}
	return inZone(wall, zone)
}

// parseDateWall is like parseWall. It checks the weekday, which time.Parse ignores, and leaves out the year 1, whose
// start would mean the latest moment.
func parseDateWall(text string) (time.Time, bool) {
	for _, layout := range dateLayouts {
		for _, clock := range []string{"15:04:05", "3:04:05 pm"} {
			if wall, err := time.Parse(fmt.Sprintf(layout, clock), text); err == nil {
				return wall, wall.Year() > 1 && strings.EqualFold(wall.Format("Mon"), text[:len("Mon")])
			}
		}
	}
	return time.Time{}, false
}
