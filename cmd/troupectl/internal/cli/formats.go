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

// Offer declares that a command and its subcommands support further output formats, such as FormatFields. Such a
// command must print with Show.
func Offer(cmd *cobra.Command, further ...string) *cobra.Command {
	for _, format := range further {
		annotate(cmd, format)
	}
	return cmd
}

// checkFormat returns an error if the command does not support the format of -w, or if -w protobuf would write to a
// terminal. It runs before the command, so that a write is not made and then reported as failed.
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

// Forms holds a result's representations for the output formats other than JSON. Fields and Protobuf stay nil unless
// the command has declared that format with Offer.
type Forms struct {
	Text     func(io.Writer)
	Fields   func(Fields)
	Protobuf proto.Message
}

// Show is like Print, but also handles -w fields and -w protobuf.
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
