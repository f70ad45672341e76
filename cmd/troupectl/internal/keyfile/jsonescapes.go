package keyfile

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// jsonEscape matches an escaped UTF-16 surrogate pair, or else a backslash and the next character. It must match every
// escape, so that the second backslash of \\ is not mistaken for the start of another escape.
var jsonEscape = regexp.MustCompile(`\\u[dD][89abAB]..\\u[dD][c-fC-F]..|\\.`)

// translateJSON rewrites, in place, the two JSON escapes that the YAML parser does not support: \/, which PHP writes
// for a slash, and surrogate pairs, which Python writes for an emoji. It changes lines only if they are valid JSON,
// because in other YAML a backslash does not always begin an escape.
func translateJSON(lines []string) {
	if !mayBeJSON(lines) || !json.Valid([]byte(strings.Join(lines, ""))) {
		return
	}
	for i, line := range lines {
		lines[i] = jsonEscape.ReplaceAllStringFunc(line, yamlEscape)
	}
}

// mayBeJSON returns false if the first non-blank character shows that the file is not a JSON object, array or string.
// This cheap test saves the two copies of a large file that a call of json.Valid would need.
func mayBeJSON(lines []string) bool {
	for _, line := range lines {
		if line = strings.TrimSpace(line); line != "" {
			return strings.ContainsAny(line[:1], `{["`)
		}
	}
	return false
}

func yamlEscape(escape string) string {
	var character string
	switch {
	case escape == `\/`:
		return "/"
	case len(escape) > len(`\/`) && json.Unmarshal([]byte(`"`+escape+`"`), &character) == nil:
		return fmt.Sprintf(`\U%08x`, []rune(character)[0])
	}
	return escape
}
