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

// File is the content of a file.
type File struct {
	Prefix string
	Pairs  []Pair

	// inBraces reports that the keys stand between { and }.
	inBraces bool
}

// Pair is a key of a file. Its name is without the prefix.
type Pair struct {
	Name, Value string
	Line        int
}

// Parse reads every scalar as text, so that 007 and no stay as they are. It refuses whatever its writer may have meant
// in another way than YAML does, and names the line.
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
	case len(documents) == 0: // usually the command before the pipe has failed
		return File{}, errors.New("it is empty")
	case len(documents) > 1:
		return File{}, lineError(documents[1].Line, "a second document begins; give each a file of its own")
	}
	r := reader{lines: lines}
	return r.file(documents[0].Content[0])
}

// errorAt is a problem with its line.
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

// locate finds the line of a syntax error, as the shortest start of the file that has the same one. The parser gives
// some errors no line, and others that of "keys:", however far down they are.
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

// reader turns nodes into text, and compares them with the lines that they come from.
type reader struct {
	lines []string
	// runes are those of the line with the number cached. JSON can have all its keys on one line.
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

// text returns a scalar's bytes. Its errors do not repeat them, since they may be a password.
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

// ambiguity returns why a node cannot be taken as a name or a value, or "".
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
	case n.Style != 0: // quotes, a block or a tag say what is meant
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

// joinsQuotedLines reports whether a line ends within a scalar's quotes, other than after a backslash. YAML turns that
// break into a space, which ruins a pasted certificate. After a forgotten quote, it also swallows the next keys.
func (r *reader) joinsQuotedLines(n *yaml.Node) bool {
	if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) == 0 {
		return false
	}
	number := n.Line
	rest := r.line(number)[n.Column-1:]
	opening := slices.IndexFunc(rest, func(c rune) bool { return c == '"' || c == '\'' })
	if opening < 0 { // a tag has the line to itself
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

// line returns the characters of a line, of which the last is a line feed.
func (r *reader) line(number int) []rune {
	if r.cached != number {
		r.cached = number
		r.runes = []rune(r.lines[number-1])
	}
	return r.runes
}
