package keyfile

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const (
	expectedFields = `expected "prefix:", and "keys:" with one indented "NAME: VALUE" for each key`
	quoteAdvice    = "; if this is text, put it in single quotes"
)

// File is the parsed content of a key file, such as the output of `troupectl export`.
type File struct {
	Prefix string
	Pairs  []Pair

	// inBraces is true if the keys are written in YAML's flow style, between { and }.
	inBraces bool
}

// Pair is one key of a file, with its value and its line number. Name is the key without the file's prefix.
type Pair struct {
	Name, Value string
	Line        int
}

// Parse parses a key file, the YAML format of `troupectl export`. It reads every YAML scalar as text, so 007 does not
// become a number, nor "no" a boolean. It rejects constructs that YAML may interpret differently from what the file's
// author intended, such as anchors and null values, with an error that includes the line number.
func Parse(data string) (File, error) {
	lines, err := splitLines(data)
	if err != nil {
		return File{}, err
	}
	translateJSON(lines)
	if file, ok := parseInPieces(lines, pieceLines); ok {
		return file, nil
	}
	file, err := parseLines(lines)
	if failure, ok := errors.AsType[errorAt](err); ok {
		return File{}, explainPaste(lines, failure)
	}
	return file, err
}

func parseLines(lines []string) (File, error) {
	documents, err := parseYAML(lines)
	switch {
	case err != nil:
		return File{}, locate(lines, err)
	case len(documents) == 0: // usually the command that pipes its output to troupectl has failed
		return File{}, errors.New("it is empty")
	case len(documents) > 1:
		return File{}, lineError(documents[1].Line, "a second document begins; give each a file of its own")
	}
	r := reader{lines: lines}
	return r.file(documents[0].Content[0])
}

// errorAt is an error in one line of the file.
type errorAt struct {
	line    int
	problem string
}

func (e errorAt) Error() string { return fmt.Sprintf("line %d: %s", e.line, e.problem) }

func lineError(line int, problem string) error { return errorAt{line, problem} }

func parseYAML(lines []string) (documents []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(strings.NewReader(strings.Join(lines, "")))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, err
		}
		documents = append(documents, &document)
	}
}

var parserPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// locate turns failure, a YAML syntax error, into an error with the correct line number and advice. To find the line,
// it searches for the smallest number of leading lines that produce the same error. The parser's own line number is not
// usable: some errors have none, and others have the line of "keys:", however far below it the mistake is.
func locate(lines []string, failure error) error {
	line := sort.Search(len(lines), func(count int) bool {
		_, err := parseYAML(lines[:count])
		return err != nil && err.Error() == failure.Error()
	})
	if lines[line-1] == Incomplete {
		return lineError(line, "the export that wrote this has failed")
	}
	problem := parserPrefix.ReplaceAllString(failure.Error(), "")
	advice := "indent with spaces, close all quotes, and put text with punctuation in single quotes"
	if strings.Contains(problem, "escape") || strings.Contains(problem, "hexdecimal") {
		advice = `within double quotes, write a backslash as \\, and a slash or an emoji without an escape`
	}
	return lineError(line, "invalid YAML: "+problem+"\n  "+advice)
}

// reader converts YAML nodes to text. It compares the nodes with their source lines, to detect text that the parser has
// changed.
type reader struct {
	lines []string
	// runes caches the characters of one line, and cached is that line's number. A JSON file can have all its keys on one
	// line, which would otherwise be converted again for each key.
	runes  []rune
	cached int
}

func (r *reader) file(root *yaml.Node) (file File, _ error) {
	fields := 0
	err := r.eachEntry(root, func(name string, line int, value *yaml.Node) (err error) {
		fields++
		switch name {
		case "prefix":
			file.Prefix, err = r.text(value)
		case "keys":
			file.Pairs, err = r.pairs(value)
			file.inBraces = value.Style&yaml.FlowStyle != 0
		case "header", "key":
			err = lineError(line, expectedFields+"\n  `troupectl backup import` reads the output of -w json")
		default:
			err = lineError(line, expectedFields)
		}
		return err
	})
	if err == nil && fields < 2 {
		err = lineError(root.Line, expectedFields)
	}
	return file, err
}

func (r *reader) pairs(keys *yaml.Node) (pairs []Pair, _ error) {
	if keys.Tag == "!!null" && keys.Style == 0 {
		return nil, nil
	}
	err := r.eachEntry(keys, func(name string, line int, value *yaml.Node) error {
		text, err := r.text(value)
		pairs = append(pairs, Pair{Name: name, Value: text, Line: line})
		return err
	})
	return pairs, err
}

func (r *reader) eachEntry(mapping *yaml.Node, visit func(name string, line int, value *yaml.Node) error) error {
	if mapping.Kind != yaml.MappingNode || mapping.Tag != "!!map" {
		return lineError(mapping.Line, expectedFields)
	}
	seenAt := map[string]int{}
	for i := 0; i < len(mapping.Content); i += 2 {
		key, value := mapping.Content[i], mapping.Content[i+1]
		name, err := r.text(key)
		if err != nil {
			return err
		}
		if first, repeated := seenAt[name]; repeated {
			return fmt.Errorf("line %d: %.200q is already on line %d", key.Line, name, first)
		}
		seenAt[name] = key.Line
		if err := visit(name, key.Line, value); err != nil {
			return err
		}
	}
	return nil
}

// text returns the content of a scalar node, decoded if it has the tag !!binary. Errors never quote the content,
// because it may be a password.
func (r *reader) text(n *yaml.Node) (string, error) {
	if problem := r.ambiguity(n); problem != "" {
		return "", lineError(n.Line, problem)
	}
	if n.Tag != "!!binary" {
		return n.Value, nil
	}
	decoded, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), ""))
	if err != nil {
		return "", fmt.Errorf("line %d: %w", n.Line, err)
	}
	return string(decoded), nil
}

// ambiguity returns the reason why n cannot be used as a name or a value, or "" if n is acceptable.
func (r *reader) ambiguity(n *yaml.Node) string {
	first, _ := utf8.DecodeRuneInString(n.Value)
	last, _ := utf8.DecodeLastRuneInString(n.Value)
	switch {
	case n.Kind == yaml.AliasNode || n.Anchor != "" || n.Tag == "!!merge":
		return "anchors (&), aliases (*) and merges (<<) are not supported" + quoteAdvice
	case n.Kind != yaml.ScalarNode:
		return "lists and nested keys are not supported; write a name as a/b, and JSON in single quotes"
	case n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!binary" && n.Tag != "!!str":
		return "the only tags (!) are !!binary and !!str" + quoteAdvice
	case n.Tag != "!!binary" && r.joinsQuotedLines(n):
		return "YAML would join these quoted lines; close the quote on this line, or use | for several lines"
	case n.Style != 0: // a scalar that is quoted, is a block or has a tag is unambiguous
		return ""
	case n.Tag == "!!null":
		return `the value is missing or null; write "" for an empty one, and quote null, ~ and text that begins with #`
	case !r.standsAsWritten(n):
		return "YAML would join these lines, or drop a leading !; use | for several lines, and quotes for a !"
	case unicode.Is(unicode.Quotation_Mark, first):
		return "YAML does not know typographic quotes; replace them, or put straight ones around them"
	case !unicode.IsPrint(first) || !unicode.IsPrint(last):
		return "a name or value begins or ends with an invisible character, such as a no-break space; remove or quote it"
	}
	return ""
}

func (r *reader) standsAsWritten(n *yaml.Node) bool {
	line := r.line(n.Line)
	start := n.Column - 1
	end := start + utf8.RuneCountInString(n.Value)
	return end < len(line) && string(line[start:end]) == n.Value
}

// joinsQuotedLines reports whether a quoted scalar contains a line break that is not escaped by a backslash. YAML turns
// such a line break into a space, which ruins a pasted certificate. And if the author has forgotten the closing quote,
// the following keys become part of the value.
func (r *reader) joinsQuotedLines(n *yaml.Node) bool {
	if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) == 0 {
		return false
	}
	number := n.Line
	rest := r.line(number)[n.Column-1:]
	opening := slices.IndexFunc(rest, func(c rune) bool { return c == '"' || c == '\'' })
	if opening < 0 { // this line has only the scalar's tag, and the quotes begin on a later line
		return false
	}
	quote := rest[opening]
	rest = rest[opening+1:]
	for rest[0] != '\n' {
		escapes := quote == '"' && rest[0] == '\\'
		doubled := quote == '\'' && rest[0] == quote && rest[1] == quote
		switch {
		case escapes && rest[1] == '\n' && number < len(r.lines):
			number++
			rest = r.line(number)
		case escapes && rest[1] != '\n' || doubled:
			rest = rest[2:]
		case rest[0] == quote:
			return false
		default:
			rest = rest[1:]
		}
	}
	return true
}

// line returns the characters of the line with the given number, counted from 1. The last character is a line feed.
func (r *reader) line(number int) []rune {
	if r.cached != number {
		r.cached = number
		r.runes = []rune(r.lines[number-1])
	}
	return r.runes
}
