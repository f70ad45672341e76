// Package shellword quotes the words of commands that are printed for a user to run.
package shellword

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	plain = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	// unprintable takes in the character after a line break, because a shell drops those at the end of $(...).
	// It includes the backtick, with which messages enclose a command.
	unprintable = regexp.MustCompile(`(\n+[^\n]|[^\pL\pM\pN\pP\pS \n]|[\x60\x{FFFD}])+`)
)

// Quote returns s as one word of a POSIX shell. The word is printable, except for line breaks at the end of s.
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
