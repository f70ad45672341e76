package pages

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/authactor"
	"troupe/gateway/internal/usage"
	"troupe/proto"
)

// denialsInText is how many denials the text and the HTML page show. JSON has all.
const denialsInText = 20

// denialView is a client's last denial on this member.
type denialView struct {
	Client     string  `json:"client"`
	Remote     string  `json:"remote"`
	AgeSeconds float64 `json:"age_seconds"`
	Count      int64   `json:"count"`
	Operation  string  `json:"operation"`
	Reason     string  `json:"reason"`
	// Allowed says that the user has since got all that the call lacked.
	Allowed bool `json:"allowed_since"`
	// Commands would allow the call. A key that cannot be typed has none.
	Commands []string `json:"commands"`
}

type denialsShown []denialView

// viewDenials is not part of a shared sample, which could outlast `auth disable`.
func (p *Pages) viewDenials() denialsShown {
	denials, policy := p.cfg.Guard.Denials()
	views := denialsShown{}
	for _, d := range denials {
		v := denialView{Client: formatKey([]byte(d.Client)), Remote: d.Remote, AgeSeconds: time.Since(d.At).Seconds(),
			Count: d.Count, Operation: d.Operation, Reason: reasonOf(d, policy), Allowed: allowedSince(d, policy),
			Commands: []string{}}
		if d.User != "" && !v.Allowed {
			v.Commands = append(v.Commands, commandsFor(d, policy)...)
		}
		views = append(views, v)
	}
	return views
}

func reasonOf(d usage.Denial, p *authactor.Policy) string {
	if d.User == "" {
		return "has no token, and no certificate that names a user"
	}
	var needs []string
	if d.Needs.Root {
		needs = append(needs, "the root role")
	}
	for _, n := range d.Needs.Ranges {
		needs = append(needs, strings.ToLower(n.Kind.String())+" on "+formatRange(n.Key, n.End))
	}
	if d.Needs.More {
		needs = append(needs, "and more")
	}
	if p.User(d.User) == nil {
		return "is no user, and needs " + strings.Join(needs, ", ")
	}
	return "needs " + strings.Join(needs, ", ")
}

func allowedSince(d usage.Denial, p *authactor.Policy) bool {
	if p.CheckRoot(proto.Identity{User: d.User}) == nil {
		return true
	}
	lacks := func(n authactor.Need) bool { return isCut(n) || !p.Meets(d.User, n) }
	return d.User != "" && !d.Needs.Root && !d.Needs.More && !slices.ContainsFunc(d.Needs.Ranges, lacks)
}

func isCut(n authactor.Need) bool { return max(len(n.Key), len(n.End)) == usage.DeniedBytesMax }

// commandsFor grants to the role with the user's name, else to its only role. It never proposes the root role.
func commandsFor(d usage.Denial, p *authactor.Policy) (commands []string) {
	if d.Needs.Root {
		return nil
	}
	add := func(verb string, words ...string) {
		if command, typable := commandOf(verb, words); typable {
			commands = append(commands, command)
		}
	}
	if p.User(d.User) == nil {
		add("user add --no-password", d.User)
	}
	role, held := "ROLE", p.User(d.User).GetRoles()
	switch {
	case slices.Contains(held, d.User):
		role = d.User
	case len(held) == 1:
		role = held[0]
	case len(held) == 0:
		add("user grant-role", d.User, role)
	}
	for _, n := range d.Needs.Ranges {
		if isCut(n) || p.Meets(d.User, n) {
			continue
		}
		words := []string{role, strings.ToLower(p.KindToGrant(role, n).String()), string(n.Key)}
		switch end := string(n.End); {
		case end == "":
			add("role grant-permission", words...)
		case end == "\x00" && string(n.Key) <= "\x00":
			add("role grant-permission --prefix", role, words[1], "")
		case end == "\x00":
			add("role grant-permission --from-key", words...)
		case end == clientv3.GetPrefixRangeEnd(string(n.Key)):
			add("role grant-permission --prefix", words...)
		case end > string(n.Key): // an empty range cannot be granted
			add("role grant-permission", append(words, end)...)
		}
	}
	return commands
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// commandOf makes a command line for a POSIX shell. Clients choose the words, so it fails for an unprintable one.
func commandOf(verb string, words []string) (command string, typable bool) {
	command = "troupectl " + verb
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") }) {
		command += " --"
	}
	for _, word := range words {
		switch {
		case word != "" && printable([]byte(word)) != word:
			return "", false
		case !plainWord.MatchString(word):
			word = "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
		}
		command += " " + word
	}
	return command, true
}

// Newest returns those that the text and the HTML page show.
func (s denialsShown) Newest() denialsShown { return s[:min(len(s), denialsInText)] }

// Call says what was denied, when, and from where.
func (v denialView) Call() string {
	ago := time.Duration(v.AgeSeconds * float64(time.Second)).Round(time.Second)
	return fmt.Sprintf("%s from %s, %s ago, %d in all", v.Operation, cmp.Or(v.Remote, "this machine"), ago, v.Count)
}

func (s denialsShown) writeText(w io.Writer) {
	if len(s) == 0 {
		return
	}
	_, _ = fmt.Fprintf(w, "each client's last denial on this member, %d of %d:\n", len(s.Newest()), len(s))
	for _, v := range s.Newest() {
		_, _ = fmt.Fprintf(w, "%s %s (%s)\n", v.Client, v.Reason, v.Call())
		if v.Allowed {
			_, _ = fmt.Fprintln(w, "  it has since been allowed")
		}
		for _, command := range v.Commands {
			_, _ = fmt.Fprintln(w, " ", command)
		}
	}
	_, _ = fmt.Fprintln(w)
}
