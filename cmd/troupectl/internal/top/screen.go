package top

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"
)

const (
	// enterScreen selects the alternate screen, hides the cursor, and turns off line wrapping, because wide characters
	// could make a line wrap.
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	// leaveScreen undoes enterScreen. It clears the screen first, because after a resize tmux would carry long lines over
	// to the main screen.
	leaveScreen = "\x1b[H\x1b[2J\x1b[?7h\x1b[?25h\x1b[?1049l"

	bold, reverse, red, yellow, reset = "\x1b[1m", "\x1b[7m", "\x1b[31m", "\x1b[33m", "\x1b[m"
)

// screen is a terminal with the text that it shows.
type screen struct {
	out   *os.File
	shown string
}

func screenSize(out *os.File) (width, height int) {
	width, height, err := term.GetSize(int(out.Fd()))
	if err != nil || width <= 0 || height <= 0 {
		return 80, 24
	}
	return width, height
}

func (s *screen) draw(title string, f *frame) error {
	width, height := screenSize(s.out)
	text := paint(title, f, width, height, os.Getenv("NO_COLOR") == "")
	if text == s.shown {
		return nil
	}
	s.shown = text
	_, err := s.out.WriteString(text)
	return err
}

// paint returns the output that overwrites every row of the screen.
func paint(title string, f *frame, width, height int, color bool) string {
	lines := slices.Concat([]string{title}, f.memberLines(width), f.problemLines(width), []string{""})
	styles := map[int]string{0: bold, 1: reverse}
	lines[1] = fmt.Sprintf("%-*s", width, lines[1])
	tables := f.tables(width)
	last := &tables[len(tables)-1]
	*last = slices.Delete(*last, 1, 1+f.scrolled)
	for _, table := range tables {
		styles[len(lines)], table[0] = reverse, fmt.Sprintf("%-*s", width, table[0])
		lines = append(lines, table...)
	}
	for i, m := range f.Members {
		if color && m.failing() {
			styles[2+i] = red
		}
	}
	if color && (f.view == viewOverview || f.view == viewActors) { // the actors are the last lines
		for i, a := range f.Actors[f.scrolled:] {
			styles[len(lines)-len(*last)+1+i] = [...]string{"", yellow, yellow, red, red}[a.urgency()+1]
		}
	}
	if hidden := len(lines) - height + 1; hidden > 1 && height > len(f.Members)+3 {
		lines[height-1], styles[height-1] = fmt.Sprintf("... %d more", hidden), ""
	}
	var out strings.Builder
	for row := range height {
		fmt.Fprintf(&out, "\x1b[%dH\x1b[K", row+1)
		if row < len(lines) {
			fmt.Fprintf(&out, "%s%.*s%s", styles[row], width, lines[row], reset)
		}
	}
	return out.String()
}
