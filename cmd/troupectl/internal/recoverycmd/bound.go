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

// bound holds the flags that select a restore point: either the --to-* flags or the --from-* flags.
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

// addTargetFlags adds --to-time, --to-revision and --to-index, which select the restore point.
func (b *bound) addTargetFlags(cmd *cobra.Command) {
	b.addFlags(cmd, "to", "Stop at this time", "Stop at the last moment that had this revision")
	cmd.Flags().Uint64Var(&b.index, "to-index", 0, "Stop after this raft entry, to repeat another restore exactly")
	cli.Decimal(cmd.Flag("to-index"))
	cli.CompleteFlag(cmd, "to-index")
}

// target converts the flags to a replay.Target. For a time, it prints to notes how the time was interpreted.
//
// A flag with an empty or zero value is an error. Such a value may come from an unset variable in a script, and must
// not silently select the latest restore point.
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
