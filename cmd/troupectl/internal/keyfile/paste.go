package keyfile

import (
	"regexp"
	"slices"
)

// pasteErrors are the mistakes that get into a file when text is pasted from a chat or a web page. The YAML parser's
// own errors do not name them. Replacing pattern with repaired removes the mistake from a line.
var pasteErrors = []struct {
	pattern          *regexp.Regexp
	repaired, advice string
}{
	{regexp.MustCompile("^\\s*(```|~~~).*"), "",
		"this is a Markdown fence; remove the lines that begin with ``` or ~~~"},
	{regexp.MustCompile(`[^\P{Zs} ]`), " ",
		"this line has a no-break space or another invisible character in place of a space; type plain spaces"},
}

// explainPaste returns a more helpful error than failure if one of pasteErrors has caused it. It tries to repair the
// failing line and the line before. If a repair makes the parser's error disappear or change, explainPaste returns the
// advice for that mistake. Otherwise it returns failure.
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
