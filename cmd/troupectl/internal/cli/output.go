package cli

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/term"
)

// JSON reports whether the user asked for -w json.
func (e *Env) JSON() bool { return e.format == "json" }

// Tabular reports whether the user asked for -w table.
func (e *Env) Tabular() bool { return e.format == "table" }

// Hex reports whether the user asked for --hex.
func (e *Env) Hex() bool { return e.hex }

// WithJSONOutput returns a copy of the environment whose commands print JSON to w. Call AskPassword first, so that the
// copy has the password.
func (e *Env) WithJSONOutput(w io.Writer) *Env {
	redirected := *e
	redirected.Out = w
	redirected.format = "json"
	return &redirected
}

// Terminal reports whether the output goes to a terminal.
func (e *Env) Terminal() bool { return e.terminal }

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Print writes value as one line of JSON with -w json, and otherwise calls text. It returns any write error.
func Print[T any](e *Env, value T, text func(io.Writer)) error {
	return PrintEach(e, []T{value}, func(w io.Writer, _ T) { text(w) })
}

// PrintEach is Print for several values.
func PrintEach[T any](e *Env, values []T, text func(io.Writer, T)) error {
	out := bufio.NewWriter(e.Out)
	for _, value := range values {
		if !e.JSON() {
			text(out, value)
		} else if err := printJSON(e, out, value); err != nil {
			return err
		}
	}
	return out.Flush()
}

func printJSON[T any](e *Env, out *bufio.Writer, value T) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	for _, r := range string(encoded) {
		if !e.terminal || unicode.IsGraphic(r) {
			_, _ = out.WriteRune(r) // Flush reports the error
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) { // encoding/json leaves DEL, C1 and bidi controls as they are
			fmt.Fprintf(out, `\u%04x`, unit)
		}
	}
	fmt.Fprintln(out)
	return nil
}

// Text makes s safe for a terminal: control characters, line breaks and invalid UTF-8 become Go escapes.
func Text(s string) string {
	var safe strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		if unicode.IsGraphic(r) && r != utf8.RuneError {
			safe.WriteRune(r)
		} else {
			safe.WriteString(strings.Trim(strconv.Quote(s[:size]), `"`))
		}
		s = s[size:]
	}
	return safe.String()
}

// Lines is like Text, but keeps line breaks.
func Lines(s string) string {
	lines := strings.Split(s, "\n")
	for i := range lines {
		lines[i] = Text(lines[i])
	}
	return strings.Join(lines, "\n")
}

// Block is like Lines, but also keeps tabs.
func Block(s string) string {
	cells := strings.Split(s, "\t")
	for i := range cells {
		cells[i] = Lines(cells[i])
	}
	return strings.Join(cells, "\t")
}

// Value is like Bytes, but keeps line breaks and tabs on a terminal.
func (e *Env) Value(data []byte) string {
	if e.terminal && !e.hex {
		return Block(string(data))
	}
	return e.Bytes(data)
}

// Data returns s unchanged if the output is a pipe or a file, and Text(s) if it is a terminal.
func (e *Env) Data(s string) string {
	if e.terminal {
		return Text(s)
	}
	return s
}

// Bytes formats a key as `troupectl get` prints it: each byte as \xNN with --hex, and otherwise as Data does.
func (e *Env) Bytes(data []byte) string {
	if !e.hex {
		return e.Data(string(data))
	}
	text := make([]byte, 0, len(`\x00`)*len(data))
	for i := range data {
		text = hex.AppendEncode(append(text, `\x`...), data[i:i+1])
	}
	return string(text)
}

// Table writes rows in aligned columns, with every cell escaped.
func Table(w io.Writer, rows [][]string) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i := range row {
			cells[i] = Text(row[i])
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	_ = table.Flush() // Print reports write errors
}
