package recoverycmd

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/times"
	"troupe/proto"
)

// bound holds the flags that name a moment: --to-* or --from-*.
type bound struct {
	side, time string
	revision   int64
	index      uint64
}

func (b *bound) addFlags(cmd *cobra.Command, side, timeUsage, revisionUsage string) {
	b.side = side
	cmd.Flags().StringVar(&b.time, side+"-time", "", timeUsage+": "+replay.TimeForms)
	cmd.Flags().Int64Var(&b.revision, side+"-revision", 0, revisionUsage)
	cli.Decimal(cmd.Flag(side + "-revision"))
	cli.CompleteFlag(cmd, side+"-time")
	cli.CompleteFlag(cmd, side+"-revision")
}

// addTargetFlags adds the flags for the moment to restore.
func (b *bound) addTargetFlags(cmd *cobra.Command) {
	b.addFlags(cmd, "to", "Stop at this time", "Stop at the last moment that had this revision")
	cmd.Flags().Uint64Var(&b.index, "to-index", 0, "Stop after this raft entry, to repeat another restore exactly")
	cli.Decimal(cmd.Flag("to-index"))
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
	if t.Time, err = times.Parse(b.time, os.Getenv("TZ"), time.Now()); err != nil {
		return t, fmt.Errorf("%s=%q %w", given[0], b.time, err)
	}
	understood := localTime(t.Time)
	if utc := t.String(); utc != understood {
		understood += ", which is " + utc
	}
	fmt.Fprintln(notes, given[0], "is", understood)
	return t, nil
}

func localTime(t time.Time) string { return t.Local().Format(continuous.TimeLayout) }

func describe(m continuous.RestorePoint) string {
	return fmt.Sprintf("revision %d at %s", m.Revision, localTime(m.Time))
}
