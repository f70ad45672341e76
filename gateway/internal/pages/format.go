package pages

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/proto/bytesize"
)

// keyBytesShownMax is the length at which a key is truncated for display.
const keyBytesShownMax = 128

// formatSeconds rounds a duration for display. It returns "-" for zero.
func formatSeconds(seconds float64) string {
	if seconds <= 0 {
		return "-"
	}
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d >= time.Minute:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(10 * time.Millisecond)
	case d >= time.Millisecond:
		d = d.Round(10 * time.Microsecond)
	default:
		d = d.Round(cmp.Or(d/100, 1))
	}
	return d.String()
}

// formatBriefly formats a duration with few digits, so that durations can be compared at a glance. It returns "-" for
// zero.
func formatBriefly(seconds float64) string {
	switch {
	case seconds <= 0:
		return "-"
	case seconds < 0.001:
		return strconv.FormatFloat(seconds*1e6, 'f', 0, 64) + " µs"
	case seconds < 1:
		return strconv.FormatFloat(seconds*1e3, 'f', 0, 64) + " ms"
	}
	return strconv.FormatFloat(seconds, 'f', 1, 64) + " s"
}

// formatRate formats a rate as a whole number. It returns "-" for nil, which means unknown.
func formatRate(rate *float64) string {
	if rate == nil {
		return "-"
	}
	return strconv.FormatFloat(*rate, 'f', 0, 64)
}

// quotaSuffix returns the text about the quota that is printed after a database's size.
func quotaSuffix(quota int64) string {
	if quota < 0 {
		return ", no quota"
	}
	return " of " + bytesize.Format(quota)
}

// formatRange formats a key range. Keys may hold any bytes.
func formatRange(key, end []byte) string {
	switch {
	case len(end) == 0:
		return formatKey(key)
	case string(end) == "\x00":
		return "from " + formatKey(key)
	case string(end) == clientv3.GetPrefixRangeEnd(string(key)):
		return formatKey(key) + "*"
	default:
		return formatKey(key) + " to " + formatKey(end)
	}
}

func formatKey(key []byte) string {
	if len(key) > keyBytesShownMax {
		return printable(key[:keyBytesShownMax]) + "…"
	}
	return printable(key)
}

// printable returns printable text as it is, and anything else quoted and escaped.
func printable(b []byte) string {
	if len(b) == 0 || !utf8.Valid(b) || bytes.ContainsFunc(b, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.QuoteToASCII(string(b))
	}
	return string(b)
}

// String describes the budget in one line.
func (b Budget) String() string {
	parts := make([]string, len(b))
	for i, s := range b {
		parts[i] = s.Name + " " + bytesize.Format(s.Bytes) + " of " + bytesize.Format(s.Bound)
		if s.Waiting > 0 {
			parts[i] += ", " + strconv.FormatInt(s.Waiting, 10) + " waiting"
		}
	}
	return "memory budget: " + strings.Join(parts, " | ")
}
