package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"troupe/proto/bytesize"
)

const (
	barColumns     = 24
	redrawInterval = 100 * time.Millisecond
)

// ProgressBar redraws one line of a terminal. It writes nothing to files and pipes.
type ProgressBar struct {
	terminal *os.File // nil if the output is not a terminal
}

// NewProgressBar returns a bar that draws on w, if that is a terminal.
func NewProgressBar(w io.Writer) ProgressBar {
	if f, ok := w.(*os.File); ok && IsTerminal(f) && os.Getenv("TERM") != "dumb" {
		return ProgressBar{f}
	}
	return ProgressBar{}
}

// Phase returns a function that shows how many bytes of a step are done.
func (b ProgressBar) Phase(label string) func(done, total int64) {
	var drawn time.Time
	return func(done, total int64) {
		if done < total && time.Since(drawn) < redrawInterval {
			return
		}
		drawn = time.Now()
		percent := int(100 * done / max(total, done, 1))
		b.Show(fmt.Sprintf("%-9s [%-*s] %3d%%  %s of %s", label, barColumns, strings.Repeat("=", percent*barColumns/100),
			percent, bytesize.Format(done), bytesize.Format(total)))
	}
}

// Show replaces the line.
func (b ProgressBar) Show(line string) {
	if b.terminal == nil {
		return
	}
	if width, _, err := term.GetSize(int(b.terminal.Fd())); err == nil && width > 0 {
		line = line[:min(len(line), width-1)]
	}
	fmt.Fprint(b.terminal, "\r", line, "\x1b[K")
}

// Clear erases the line.
func (b ProgressBar) Clear() { b.Show("") }

// Visible reports whether the bar draws anything.
func (b ProgressBar) Visible() bool { return b.terminal != nil }
