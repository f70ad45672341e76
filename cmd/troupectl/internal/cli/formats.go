package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
)

// The formats that only some commands offer.
const (
	FormatFields   = "fields"
	FormatProtobuf = "protobuf"
)

var (
	commonFormats = []string{"simple", "json", "table"}
	formats       = append(slices.Clone(commonFormats), FormatFields, FormatProtobuf)
)

// Offer declares that a command and its subcommands print further formats, for which they use Show.
func Offer(cmd *cobra.Command, further ...string) *cobra.Command {
	for _, format := range further {
		annotate(cmd, format)
	}
	return cmd
}

// checkFormat runs before the command, so that a write is not made and then reported as failed.
func (e *Env) checkFormat(cmd *cobra.Command) error {
	offered := slices.DeleteFunc(slices.Clone(formats), func(format string) bool {
		return !slices.Contains(commonFormats, format) && !annotated(cmd, format)
	})
	switch {
	case !slices.Contains(offered, e.format):
		return fmt.Errorf("unsupported output format %q; use %s", e.format, strings.Join(offered, ", "))
	case e.format == FormatProtobuf && e.terminal:
		return errors.New("-w protobuf is binary; send it to a file or a pipe")
	}
	return nil
}

// Plain reports whether the output is text for people.
func (e *Env) Plain() bool { return e.format == "simple" || e.Tabular() }

// Forms are the forms of a result other than JSON. Those that the command does not Offer stay nil.
type Forms struct {
	Text     func(io.Writer)
	Fields   func(Fields)
	Protobuf proto.Message
}

// Show is Print for a command that offers further formats.
func Show[T any](e *Env, value T, forms Forms) error {
	switch e.format {
	case FormatFields:
		return Print(e, value, func(w io.Writer) { forms.Fields(Fields{w, e.hex}) })
	case FormatProtobuf:
		encoded, err := proto.Marshal(forms.Protobuf)
		if err != nil {
			return err
		}
		_, err = e.Out.Write(encoded)
		return err
	}
	return Print(e, value, forms.Text)
}
