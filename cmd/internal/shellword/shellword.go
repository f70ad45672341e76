// Package shellword quotes the words of commands that are printed for a user to run.
package shellword

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	plain = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	// unprintable matches the characters that Quote writes as octal escapes inside $(printf ...). A match of line breaks
	// includes the character after them, because a shell drops line breaks at the end of $(...). The backtick matches too,
	// because troupe's messages enclose commands in backticks.
	unprintable = regexp.MustCompile(`(\n+[^\n]|[^\pL\pM\pN\pP\pS \n]|[\x60\x{FFFD}])+`)
)

// Quote quotes s so that a POSIX shell reads it as one word. The result contains only printable characters, except for
// any line breaks at the end of s.
func Quote(s string) string {
	if plain.MatchString(s) {
		return s
	}
	if at := unprintable.FindStringIndex(s); at != nil {
		var octal []byte
		for _, b := range []byte(s[at[0]:at[1]]) {
			octal = fmt.Appendf(octal, `\%03o`, b)
		}
		return fmt.Sprintf(`%s"$(printf '%s')"%s`, Quote(s[:at[0]]), octal, Quote(s[at[1]:]))
	}
	return "'" + strings.ReplaceAll(s, "'", `'"'"'`) + "'"
}
