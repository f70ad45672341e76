package values

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

// Display holds a command's --decoder and --diff. It warns of each value that the decoder refuses, and goes on.
type Display struct {
	Decoder Decoder
	Diffs   bool

	failures int
}

// AddFlags adds both flags.
func (d *Display) AddFlags(cmd *cobra.Command) {
	d.Decoder.AddFlag(cmd)
	cmd.Flags().BoolVar(&d.Diffs, "diff", false, "show how each value changes, line by line")
}

// Check refuses the output formats that promise the stored bytes.
func (d *Display) Check(e *cli.Env) error {
	if (d.Decoder != "" || d.Diffs) && (!e.Plain() || e.Hex()) {
		return errors.New("--decoder and --diff print text; leave out --hex and -w json, fields or protobuf")
	}
	return nil
}

// Value returns a key's decoded value.
func (d *Display) Value(ctx context.Context, e *cli.Env, key, value []byte) []byte {
	decoded, err := d.Decoder.Decode(ctx, value)
	d.warn(ctx, e, key, err)
	return decoded
}

// Diff returns the lines to print below a key. They are indented and escaped, so that none passes for another key's.
func (d *Display) Diff(ctx context.Context, e *cli.Env, key, before, after []byte) string {
	lines, err := d.Decoder.Diff(ctx, before, after)
	d.warn(ctx, e, key, err)
	var text strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&text, "    %s\n", cli.Block(line))
	}
	return text.String()
}

// Err reports whether any value was shown undecoded.
func (d *Display) Err() error {
	if d.failures > 0 {
		return fmt.Errorf("values that the decoder failed on: %d", d.failures)
	}
	return nil
}

func (d *Display) warn(ctx context.Context, e *cli.Env, key []byte, err error) {
	if err == nil {
		return
	}
	d.failures++
	if ctx.Err() == nil {
		fmt.Fprintf(e.Err, "Warning: %s is shown as stored: %s\n", cli.Text(string(key)), cli.Text(err.Error()))
	}
}
