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

// printable turns a command that is not printable into a comment. Escaping would change what the shell does with it.
func printable(command string) string {
	if unprintable(command) {
		return "# " + strconv.Quote(command)
	}
	return command
}

// command returns a troupectl command that is addressed to a member.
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
