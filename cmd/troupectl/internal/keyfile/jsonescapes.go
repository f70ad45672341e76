package keyfile

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// jsonEscape matches a pair of surrogates or any other escape, so that the second backslash of \\ begins none.
var jsonEscape = regexp.MustCompile(`\\u[dD][89abAB]..\\u[dD][c-fC-F]..|\\.`)

// translateJSON rewrites the two escapes of a file in JSON that the YAML parser lacks. PHP writes a slash as \/, and
// Python an emoji as two surrogates. Other files stay as they are, since only in JSON every backslash begins an escape.
func translateJSON(lines []string) {
	if !mayBeJSON(lines) || !json.Valid([]byte(strings.Join(lines, ""))) {
		return
	}
	for i, line := range lines {
		lines[i] = jsonEscape.ReplaceAllStringFunc(line, yamlEscape)
	}
}

// mayBeJSON is false if the first character rules out JSON with a string. That saves two copies of a large file.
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
