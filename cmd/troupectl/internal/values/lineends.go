package values

import (
	"strings"

	"github.com/aymanbagabas/go-udiff"
)

var toLineFeeds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// KeepLineEnds undoes what a browser's text area does to a value: it makes all line ends alike. Each unchanged line
// gets its own end back, a changed one that of the line it replaces, and an added one that of its neighbour.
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

// writeLines writes text in the place of old, whose first line had ends[0]. It matches lines by their content first,
// because the diff of many changes includes unchanged lines.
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
			end = "\r\n" // or the two ends would merge into one
		}
		result.WriteString(strings.Replace(line, "\n", end, 1))
	}
}
