// Package keyfile is the format of export and import: the keys of a prefix as YAML that people can edit.
//
//	prefix: /config/
//	keys:
//	  retries: "3"
//	  motd: |
//	    Welcome.
//	  logo: !!binary iVBORw==
//
// Git and editors change line ends, and trim blanks at the end of lines and of the file. So no byte of a value is
// written in such a place. A YAML library's encoder does not promise that, and needs the whole document in memory.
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
	// simpleKeyBytesMax is below the 1,024 characters after which YAML wants a question mark before a key.
	simpleKeyBytesMax = 1000
	// binaryLineBytes make 76 characters of base64.
	binaryLineBytes = 57
)

// BytesMax is the size of the largest file that import reads. The parser needs many times as much memory.
const BytesMax = 128 << 20

// Incomplete ends a file whose export has failed. It is no valid YAML, so the file cannot pass for a whole one.
const Incomplete = "@ The export failed here, and further keys are missing.\n"

// A word needs no quotes, unless other programs would take it for a boolean or for null.
var (
	word      = regexp.MustCompile(`^[A-Za-z/][\w/.-]*$`)
	typedWord = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// Header returns the start of a file. It has no revision or time, so equal keys give equal files.
func Header(prefix string) string { return "prefix: " + inline(prefix) + "\nkeys:\n" }

// Entry returns the lines of one key. Its name is without the prefix.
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
	return strconv.Quote(text) // for valid UTF-8, Go's escapes are YAML's too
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
	if strings.ContainsAny(text[:1], " \t\n") { // the first line does not show the block's indentation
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

// quotedLines escapes a text, but still gives each of its lines one in the file, so that a commit's diff stays small.
func quotedLines(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		quoted := strconv.Quote(line)
		escaped := quoted[1 : len(quoted)-1]
		if line[0] == ' ' { // it would count as indentation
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
