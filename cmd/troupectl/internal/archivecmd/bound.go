package archivecmd

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

const timeForms = `RFC 3339, "2026-12-26 14:02[:05]" in local time, or a duration ago such as 90m or 2d`

// bound holds the flags that name a moment: --to-* or --from-*.
type bound struct {
	side, time string
	revision   int64
	index      uint64
}

func (b *bound) addFlags(cmd *cobra.Command, side, timeUsage, revisionUsage string) {
	b.side = side
	cmd.Flags().StringVar(&b.time, side+"-time", "", timeUsage+": "+timeForms)
	cmd.Flags().Int64Var(&b.revision, side+"-revision", 0, revisionUsage)
	cli.CompleteFlag(cmd, side+"-time")
	cli.CompleteFlag(cmd, side+"-revision")
}

// addTargetFlags adds the flags for the moment to restore.
func (b *bound) addTargetFlags(cmd *cobra.Command) {
	b.addFlags(cmd, "to", "Stop at this time", "Stop at the last moment that had this revision")
	cmd.Flags().Uint64Var(&b.index, "to-index", 0, "Stop after this raft entry, to repeat another restore exactly")
	cli.CompleteFlag(cmd, "to-index")
}

// target interprets the flags, and tells how it has understood a time. An empty or zero value, as from a script's unset
// variable, must not mean the latest moment.
func (b *bound) target(cmd *cobra.Command, notes io.Writer) (t replay.Target, err error) {
	var given []string
	for _, kind := range []string{"-time", "-revision", "-index"} {
		if cmd.Flags().Changed(b.side + kind) {
			given = append(given, "--"+b.side+kind)
		}
	}
	switch {
	case len(given) > 1:
		return t, fmt.Errorf("use only one of %s", strings.Join(given, " and "))
	case len(given) == 0:
		return t, nil
	case b.revision > 0 || b.index > 0:
		return replay.Target{Revision: proto.Revision(b.revision), Index: proto.Index(b.index)}, nil
	case !strings.HasSuffix(given[0], "-time"):
		return t, fmt.Errorf("%s must be positive", given[0])
	}
	var ok bool
	if t.Time, ok = parseTime(b.time, time.Now()); !ok {
		return t, fmt.Errorf("%s=%q is not a time; use %s", given[0], b.time, timeForms)
	}
	understood := localTime(t.Time)
	if utc := t.String(); utc != understood {
		understood += ", which is " + utc
	}
	fmt.Fprintln(notes, given[0], "is", understood)
	return t, nil
}

// parseTime reads a time without a zone in that of now.
func parseTime(text string, now time.Time) (time.Time, bool) {
	text = strings.TrimSpace(text)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return t, !t.IsZero()
		}
	}
	text = strings.TrimPrefix(strings.TrimSuffix(text, " ago"), "-")
	if days, rest, found := strings.Cut(text, "d"); found {
		n, err := strconv.ParseUint(days, 10, 16)
		if err != nil {
			return time.Time{}, false
		}
		text = fmt.Sprint(24*n, "h", rest)
	}
	ago, err := time.ParseDuration(text)
	return now.Add(-ago), err == nil && ago > 0
}

func localTime(t time.Time) string { return t.Local().Format(archive.TimeLayout) }

func describe(m archive.Moment) string {
	return fmt.Sprintf("revision %d at %s", m.Revision, localTime(m.Time))
}
