package snapshot

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"troupe/cmd/internal/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
)

const (
	barColumns     = 24
	redrawInterval = 100 * time.Millisecond
)

// progressBar redraws one line of a terminal. It writes nothing to files and pipes.
type progressBar struct {
	terminal *os.File // nil if there is none
}

func newProgressBar(w io.Writer) progressBar {
	if f, ok := w.(*os.File); ok && cli.IsTerminal(f) && os.Getenv("TERM") != "dumb" {
		return progressBar{f}
	}
	return progressBar{}
}

func (b progressBar) phase(label string) snapshotfile.Progress {
	var drawn time.Time
	return func(done, total int64) {
		if done < total && time.Since(drawn) < redrawInterval {
			return
		}
		drawn = time.Now()
		percent := int(100 * done / max(total, done, 1))
		b.show(fmt.Sprintf("%-9s [%-*s] %3d%%  %s of %s", label, barColumns, strings.Repeat("=", percent*barColumns/100),
			percent, cli.Size(done), cli.Size(total)))
	}
}

func (b progressBar) show(line string) {
	if b.terminal == nil {
		return
	}
	if width, _, err := term.GetSize(int(b.terminal.Fd())); err == nil && width > 0 {
		line = line[:min(len(line), width-1)]
	}
	fmt.Fprint(b.terminal, "\r", line, "\x1b[K")
}

func (b progressBar) clear() { b.show("") }
