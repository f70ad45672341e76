package keyfile

import (
	"regexp"
	"slices"
)

// pasteErrors are what text brings along from a chat or a web page. The parser's own errors do not name them.
var pasteErrors = []struct {
	pattern          *regexp.Regexp
	repaired, advice string
}{
	{regexp.MustCompile("^\\s*(```|~~~).*"), "",
		"this is a Markdown fence; remove the lines that begin with ``` or ~~~"},
	{regexp.MustCompile(`[^\P{Zs} ]`), " ",
		"this line has a no-break space or another invisible character in place of a space; type plain spaces"},
}

// explainPaste names a slip in the line of an error or the one before, if the error goes away with that slip.
func explainPaste(lines []string, failure errorAt) error {
	for line := min(failure.line, len(lines)); line >= max(failure.line-1, 1); line-- {
		for _, pasted := range pasteErrors {
			if !pasted.pattern.MatchString(lines[line-1]) {
				continue
			}
			repaired := slices.Clone(lines)
			repaired[line-1] = pasted.pattern.ReplaceAllString(lines[line-1], pasted.repaired)
			if _, err := parseLines(repaired); err == nil || err.Error() != failure.Error() {
				return lineError(line, pasted.advice)
			}
		}
	}
	return failure
}
