package kv

import (
	"bufio"
	"context"
	"errors"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
)

// readLine returns the next line, without leading and trailing white space. If the last line has no line break, it is
// returned together with io.EOF.
func readLine(ctx context.Context, in *bufio.Reader) (string, error) {
	line, err := cli.Interruptible(ctx, func() (string, error) { return in.ReadString('\n') })
	return strings.TrimSpace(line), err
}

const blanks = " \t\r\f"

// splitWords splits a line into words at blanks. A word in double quotes may contain Go's escapes. A word in single
// quotes is taken literally. A quote inside a word is an ordinary character, so that {"a":1} needs no quoting.
func splitWords(line string) ([]string, error) {
	var words []string
	for {
		line = strings.TrimLeft(line, blanks)
		if line == "" {
			return words, nil
		}
		word, rest, ok := cutWord(line)
		if !ok {
			return nil, errors.New(`a quote is not closed, or an escape is invalid; in double quotes, write \\ and \"`)
		}
		words = append(words, word)
		line = rest
	}
}

func cutWord(line string) (word, rest string, ok bool) {
	switch line[0] {
	case '\'':
		return strings.Cut(line[1:], "'")
	case '"':
		return cutQuoted(line)
	}
	if end := strings.IndexAny(line, blanks); end >= 0 {
		return line[:end], line[end:], true
	}
	return line, "", true
}

// cutQuoted parses a Go string literal at the start of text, and returns its value and the rest of text.
func cutQuoted(text string) (value, rest string, ok bool) {
	text = strings.TrimLeft(text, blanks)
	literal, err := strconv.QuotedPrefix(text)
	if err != nil || literal[0] == '\'' {
		return "", "", false
	}
	value, err = strconv.Unquote(literal)
	return value, text[len(literal):], err == nil
}
