package report

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Section is the two lines of a file between which a table lives, so that text around it stays.
type Section struct{ Begin, End string }

// The sections of the speed table of one member, and of the scenarios that are named by a letter.
var (
	SpeedSection = Section{
		"<!-- begin: written by integration/bench -->", "<!-- end: written by integration/bench -->",
	}
	StressSection = NamedSection("scenarios")
)

// NamedSection returns the section whose markers contain name.
func NamedSection(name string) Section {
	const suffix = ": written by integration/bench -->"
	return Section{"<!-- begin " + name + suffix, "<!-- end " + name + suffix}
}

// WriteTable puts the table into a markdown file, in the place of the one before it, or at its end.
func WriteTable(path string, at Section, table string) error {
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		old, err = []byte("# Benchmarks\n"), os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err != nil {
		return err
	}
	text := string(old)
	block := at.Begin + "\n\n" + table + "\n" + at.End
	begin, end := strings.Index(text, at.Begin), strings.Index(text, at.End)
	if begin >= 0 && end > begin {
		text = text[:begin] + block + text[end+len(at.End):]
	} else {
		text = strings.TrimRight(text, "\n") + "\n\n" + block + "\n"
	}
	return os.WriteFile(path, []byte(text), 0o644)
}
