package values

import (
	"strings"

	"github.com/aymanbagabas/go-udiff"
)

var toLineFeeds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// KeepLineEnds restores the line endings of original in edited, which comes from a browser's text area. A text area
// converts all line endings to one kind.
//
// An unchanged line gets its own ending back. A changed line gets the ending of the line that it replaces. An added
// line gets the ending of its neighbour.
func KeepLineEnds(original, edited string) string {
	edited = toLineFeeds.Replace(edited)
	if !strings.Contains(original, "\r") {
		return edited
	}
	plain := toLineFeeds.Replace(original)
	ends := lineEnds(original)
	var result strings.Builder
	var offset, line int // the position in plain
	replace := func(upTo int, text string) {
		old := plain[offset:upTo]
		writeLines(&result, old, text, ends[min(line, len(ends)-1):])
		line += strings.Count(old, "\n")
		offset = upTo
	}
	for _, edit := range udiff.Lines(plain, edited) {
		replace(edit.Start, plain[offset:edit.Start])
		replace(edit.End, edit.New)
	}
	replace(len(plain), plain[offset:])
	return result.String()
}

func lineEnds(text string) (ends []string) {
	for i := 0; i < len(text); i++ {
		if strings.HasPrefix(text[i:], "\r\n") {
			ends = append(ends, "\r\n")
			i++
		} else if text[i] == '\r' || text[i] == '\n' {
			ends = append(ends, text[i:i+1])
		}
	}
	return ends
}

// writeLines writes text, which replaces the lines in old, with the original line endings. ends[0] is the ending of the
// first line of old. A line of text that also occurs in old gets the ending that it had there, because a diff with many
// changes may include unchanged lines in one edit.
func writeLines(result *strings.Builder, old, text string, ends []string) {
	endsByLine := map[string][]string{}
	replaced := 0
	for line := range strings.Lines(old) {
		if strings.HasSuffix(line, "\n") {
			endsByLine[line] = append(endsByLine[line], ends[replaced])
			replaced++
		}
	}
	position := 0
	for line := range strings.Lines(text) {
		end := ends[min(position, max(replaced-1, 0))]
		position++
		if own := endsByLine[line]; len(own) > 0 {
			end = own[0]
			endsByLine[line] = own[1:]
		}
		if line == "\n" && end == "\n" && strings.HasSuffix(result.String(), "\r") {
			end = "\r\n" // otherwise the previous "\r" and this "\n" would read as one line ending
		}
		result.WriteString(strings.Replace(line, "\n", end, 1))
	}
}
