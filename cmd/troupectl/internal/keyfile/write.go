// Package keyfile reads and writes the file format of `troupectl export` and `troupectl import`. A file holds the keys
// of a prefix as YAML that people can edit:
//
//	prefix: /config/
//	keys:
//	  retries: "3"
//	  motd: |
//	    Welcome.
//	  logo: !!binary iVBORw==
//
// Git and editors change line ends, and trim blanks at the end of a line or of the file. So the writer escapes a
// value's carriage returns, the blanks at the ends of its lines, and its trailing empty lines. The package has its own
// writer, because a YAML library's encoder does not promise that, and needs the whole document in memory.
package keyfile

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/values"
)

const (
	valueIndent = "    "
	// simpleKeyBytesMax is the longest key that is written without a leading question mark. YAML requires that mark for a
	// key of more than 1,024 characters.
	simpleKeyBytesMax = 1000
	// binaryLineBytes is how many bytes of a binary value go on one line. They make 76 characters of base64.
	binaryLineBytes = 57
)

// BytesMax is the size of the largest file that import reads. The parser needs many times as much memory.
const BytesMax = 128 << 20

// Incomplete is written at the end of a file whose export has failed. It is not valid YAML, so the file cannot be
// mistaken for a complete export.
const Incomplete = "@ The export failed here, and further keys are missing.\n"

// A string that matches word is written without quotes, unless it also matches typedWord. Other programs would read
// such a string as a boolean or as null.
var (
	word      = regexp.MustCompile(`^[A-Za-z/][\w/.-]*$`)
	typedWord = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// Header returns the first lines of a file. They contain no revision or time, so that exports of equal keys are
// identical.
func Header(prefix string) string { return "prefix: " + inline(prefix) + "\nkeys:\n" }

// Entry returns the lines for one key and its value. name is the key without the file's prefix.
func Entry(name, value []byte) string {
	key := inline(string(name))
	if len(key) > simpleKeyBytesMax {
		key = "? " + key + "\n  "
	}
	return "  " + key + ": " + scalar(value) + "\n"
}

func scalar(value []byte) string {
	text := string(value)
	isText := values.IsText(value)
	switch {
	case !isText && len(value) > binaryLineBytes:
		return binaryBlock(value)
	case !isText || !strings.Contains(text, "\n"):
		return inline(text)
	case survivesAsBlock(text):
		return literalBlock(text)
	}
	return quotedLines(text)
}

func inline(text string) string {
	switch {
	case word.MatchString(text) && !typedWord.MatchString(text):
		return text
	case !values.IsText([]byte(text)):
		return "!!binary " + base64.StdEncoding.EncodeToString([]byte(text))
	case strings.ContainsAny(text, `"\`) && printable(text, ""):
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
	return strconv.Quote(text) // for valid UTF-8, Go's escapes are also valid in YAML
}

func printable(text, alsoAllowed string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool {
		return !strconv.IsPrint(r) && !strings.ContainsRune(alsoAllowed, r)
	})
}

func survivesAsBlock(text string) bool {
	lines := "\n" + strings.TrimSuffix(text, "\n") + "\n"
	endsInBlanks := strings.Contains(lines, " \n") || strings.Contains(lines, "\t\n") || strings.HasSuffix(lines, "\n\n")
	return !endsInBlanks && printable(text, "\t\n")
}

func literalBlock(text string) string {
	var block strings.Builder
	block.WriteString("|")
	if strings.ContainsAny(text[:1], " \t\n") { // a parser cannot infer the indentation from this first line
		block.WriteString("2")
	}
	text, terminated := strings.CutSuffix(text, "\n")
	if !terminated {
		block.WriteString("-")
	}
	for line := range strings.SplitSeq(text, "\n") {
		block.WriteString("\n")
		if line != "" {
			block.WriteString(valueIndent + line)
		}
	}
	return block.String()
}

// quotedLines returns text as a double-quoted YAML string with escapes. Each line of text still gets its own line in
// the file, so that a change to one line gives a small diff in Git.
func quotedLines(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		quoted := strconv.Quote(line)
		escaped := quoted[1 : len(quoted)-1]
		if line[0] == ' ' { // an unescaped leading space would count as indentation
			escaped = `\` + escaped
		}
		lines = append(lines, escaped)
	}
	return `"` + strings.Join(lines, "\\\n"+valueIndent) + `"`
}

func binaryBlock(value []byte) string {
	block := []byte("!!binary |")
	for line := range slices.Chunk(value, binaryLineBytes) {
		block = append(block, "\n"+valueIndent...)
		block = base64.StdEncoding.AppendEncode(block, line)
	}
	return string(block)
}
