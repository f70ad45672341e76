package search

import (
	"bytes"
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// contextBytes is how much of a long line is kept on each side of its match, and of the match itself twice as much.
const contextBytes = 80

// Pattern is what a search looks for within a name or a line. It is not safe for concurrent use.
type Pattern struct {
	// expression is nil if the text can be compared byte by byte, which is many times faster.
	expression *regexp.Regexp
	text       []byte
	ignoreCase bool
	lowered    []byte
	unescaped  []byte
	// anchored says that the expression refers to the start or the end of a line.
	anchored bool
	// spaced says that the text has a blank where indentation puts one into JSON.
	spaced bool
}

// Syntax says how the text of a pattern is read.
type Syntax struct{ Regexp, IgnoreCase bool }

// Compile returns the pattern for a text.
func (s Syntax) Compile(text string) (*Pattern, error) {
	switch {
	case text == "":
		return nil, errors.New("the text to find is empty")
	case strings.Contains(text, "\n"):
		return nil, errors.New("the text to find must be a single line")
	}
	beyondASCII := utf8.ValidString(text) && utf8.RuneCountInString(text) < len(text)
	spaced := strings.HasPrefix(text, " ") || strings.Contains(text, ": ")
	if !s.Regexp && !(s.IgnoreCase && beyondASCII) {
		p := &Pattern{ignoreCase: s.IgnoreCase, spaced: spaced}
		p.text = bytes.Clone(p.fold([]byte(text)))
		return p, nil
	}
	if !s.Regexp {
		text = regexp.QuoteMeta(text)
	}
	expression, err := regexp.Compile(text) // without the flag first, so that an error quotes what the user typed
	if err == nil && s.IgnoreCase {
		expression, err = regexp.Compile("(?i)" + text)
	}
	if err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	return &Pattern{expression: expression, anchored: hasAnchor(tree), spaced: spaced}, nil
}

// fold lowers ASCII letters if case is ignored. Unlike bytes.ToLower, it keeps the offsets in a binary value.
func (p *Pattern) fold(data []byte) []byte {
	if !p.ignoreCase {
		return data
	}
	p.lowered = append(p.lowered[:0], data...)
	for i, b := range data {
		if 'A' <= b && b <= 'Z' {
			p.lowered[i] = b - 'A' + 'a'
		}
	}
	return p.lowered
}

// index locates the first match.
func (p *Pattern) index(data []byte) (start, end int, found bool) {
	if p.expression == nil {
		start = bytes.Index(p.fold(data), p.text)
		return start, start + len(p.text), start >= 0
	}
	if match := p.expression.FindIndex(data); match != nil {
		return match[0], match[1], true
	}
	return 0, 0, false
}

// First locates the first match within a line of a value.
func (p *Pattern) First(value []byte) (start, end int, found bool) {
	offset := 0
	for line := range bytes.Lines(value) {
		if start, end, found := p.index(bytes.TrimRight(line, "\r\n")); found {
			return offset + start, offset + end, true
		}
		offset += len(line)
	}
	return 0, 0, false
}

// Excerpt is a text, split around its first match. It may hold any byte.
type Excerpt struct{ Before, Match, After string }

func (e Excerpt) String() string { return e.Before + e.Match + e.After }

// Line is a matching line of a value. An ellipsis stands for what is left out of a long one.
type Line struct {
	Number int
	Excerpt
}

// lines returns the matching lines, up to limit unless that is 0, and the number of further ones.
func (p *Pattern) lines(value []byte, limit int) (lines []Line, more int64) {
	number := 0
	for line := range bytes.Lines(value) {
		number++
		line = bytes.TrimRight(line, "\r\n")
		switch start, end, found := p.index(line); {
		case !found:
		case limit > 0 && len(lines) == limit:
			more++
		default:
			lines = append(lines, Line{number, Excerpt{
				Before: tail(line[:start], contextBytes),
				Match:  head(line[start:end], 2*contextBytes),
				After:  head(line[end:], contextBytes),
			}})
		}
	}
	return lines, more
}

func head(text []byte, size int) string {
	if len(text) <= size+utf8.UTFMax {
		return string(text)
	}
	return string(text[:nextRune(text, size)]) + "…"
}

func tail(text []byte, size int) string {
	if len(text) <= size+utf8.UTFMax {
		return string(text)
	}
	return "…" + string(text[nextRune(text, len(text)-size):])
}

// nextRune moves an offset out of the middle of a character.
func nextRune(text []byte, offset int) int {
	for skipped := 1; skipped < utf8.UTFMax && !utf8.RuneStart(text[offset]); skipped++ {
		offset++
	}
	return offset
}
