package values

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"troupe/cmd/troupectl/internal/cli"
)

// Display holds a command's --decode, --decoder and --diff flags. If the decoder fails on a value, Display prints a
// warning and shows the value as stored.
type Display struct {
	Decoder Decoder
	Diffs   bool

	decode     bool
	decodeFlag *pflag.Flag
	failures   int
}

// AddFlags adds --decode, --decoder and --diff.
func (d *Display) AddFlags(cmd *cobra.Command) {
	d.AddDecodingFlags(cmd)
	cmd.Flags().BoolVar(&d.Diffs, "diff", false, "show how each value changes, line by line")
}

// AddDecodingFlags adds --decode and --decoder.
func (d *Display) AddDecodingFlags(cmd *cobra.Command) {
	d.Decoder.AddFlag(cmd)
	cmd.Flags().BoolVar(&d.decode, "decode", false, "show Kubernetes' objects as YAML (the default on a terminal)")
	d.decodeFlag = cmd.Flag("decode")
}

// AskedToDecode reports whether a flag demands decoded values.
func (d *Display) AskedToDecode() bool { return d.Decoder != "" || d.decode }

// Decodes reports whether values are shown decoded. Without a flag, they are decoded only for plain output to a
// terminal, because scripts that read a pipe rely on the stored bytes.
func (d *Display) Decodes(e *cli.Env) bool {
	if d.AskedToDecode() {
		return true
	}
	turnedOff := d.decodeFlag != nil && d.decodeFlag.Changed
	return !turnedOff && e.Terminal() && e.Plain() && !e.Hex()
}

// Check returns an error if --decode, --decoder or --diff is combined with an output format that must contain the
// stored bytes.
func (d *Display) Check(e *cli.Env) error {
	if (d.AskedToDecode() || d.Diffs) && (!e.Plain() || e.Hex()) {
		return errors.New("--decode, --decoder and --diff print text; leave out --hex and -w json, fields or protobuf")
	}
	return nil
}

// Value returns a key's decoded value.
func (d *Display) Value(ctx context.Context, e *cli.Env, key, value []byte) []byte {
	if !d.Decodes(e) {
		return value
	}
	decoded, err := d.Decoder.Decode(ctx, value)
	d.warn(ctx, e, key, err)
	return decoded
}

// Diff returns the lines to print below a key to show how its value changes. The lines are indented and escaped, so
// that a value's content cannot be mistaken for the line of another key.
func (d *Display) Diff(ctx context.Context, e *cli.Env, key, before, after []byte) string {
	if !d.Decodes(e) {
		return indentLines(Diff(before, after))
	}
	lines, err := d.Decoder.Diff(ctx, before, after)
	d.warn(ctx, e, key, err)
	return indentLines(lines)
}

// Below formats a decoded object as lines to print below its key, indented and escaped in the same way as by
// Display.Diff.
func Below(object []byte) string {
	return indentLines(strings.Split(strings.TrimSuffix(string(object), "\n"), "\n"))
}

func indentLines(lines []string) string {
	var text strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&text, "    %s\n", cli.Block(line))
	}
	return text.String()
}

// Err returns an error if any value was shown undecoded, although a flag asked to decode it.
func (d *Display) Err() error {
	if d.failures > 0 && d.AskedToDecode() {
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
