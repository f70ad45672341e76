package recoverycmd

import (
	"fmt"
	"io"

	"troupe/cmd/troupectl/internal/cli"
)

// progressLineKeys is the number of keys between two progress lines when the output is a file or a pipe.
const progressLineKeys = 25_000

// keyProgress shows how many keys of a step are done.
type keyProgress struct {
	out         io.Writer
	bar         cli.ProgressBar
	label       string
	done, total int
}

func newKeyProgress(out io.Writer, label string) keyProgress {
	return keyProgress{out: out, bar: cli.NewProgressBar(out), label: label}
}

func (p *keyProgress) add(keys int) {
	before := p.done
	p.done += keys
	line := fmt.Sprintf("%s: %d of %d keys", p.label, p.done, p.total)
	if p.bar.Visible() {
		p.bar.Show(line)
	} else if p.done/progressLineKeys > before/progressLineKeys {
		fmt.Fprintln(p.out, line)
	}
}
