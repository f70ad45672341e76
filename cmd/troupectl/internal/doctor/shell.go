package doctor

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"troupe/cmd/internal/shellword"
)

func unprintable(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar })
}

// printable returns command unchanged if all its characters are printable. Otherwise it returns a shell comment that
// contains the quoted command. Merely escaping those characters would change what the command does.
func printable(command string) string {
	if unprintable(command) {
		return "# " + strconv.Quote(command)
	}
	return command
}

// command returns a troupectl command line that connects to the member at, with doctor's own connection flags.
func (f facts) command(at *member, args ...string) string {
	words := []string{"troupectl", shellword.Quote("--endpoints=" + at.endpoint)}
	for _, arg := range slices.Concat(f.flags, args) {
		words = append(words, shellword.Quote(arg))
	}
	return strings.Join(words, " ")
}

// replace returns the commands that remove m and add it again as a learner.
func (f facts) replace(m, via *member) []string {
	name := m.Name
	if unprintable(name) || strings.HasPrefix(name, "-") {
		name = m.ID
	}
	return []string{
		f.command(via, "member", "remove", m.ID),
		f.command(via, "member", "add", name, "--learner", "--peer-urls="+strings.Join(m.PeerURLs, ",")),
	}
}
