package pages

import (
	"regexp"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/authactor"
	"troupe/gateway/internal/usage"
	"troupe/proto"
)

// remedy tells an administrator how to allow a call that was denied. It is never empty: if no command would help, Notes
// explains why.
type remedy struct {
	// Allowed is set if the user has since been granted every permission that the call lacked.
	Allowed bool `json:"allowed_since"`
	// Commands are troupectl command lines that can be run unchanged, in this order.
	Commands []string `json:"commands"`
	Notes    []string `json:"notes"`
}

// The texts for remedy.Notes. They are constants, so they contain nothing that a client could choose.
const (
	noteAnonymous = "No grant helps a client without a user. Give it a name and a password, or a certificate."
	noteNoUser    = "This user was deleted, or never added. If it should have access, add it with " +
		`"troupectl user add NAME", and look here again for the grants.`
	noteRoot       = "Only the root role allows this call. That role allows everything, so no grant is suggested."
	noteUntypable  = "A name of the user or the role is not printable, so no command is suggested."
	noteLongKey    = "A key is too long for the member to keep it whole. Grant a prefix of that key."
	noteBinaryKey  = "A key is not printable, so no command can name it. Grant a prefix of that key."
	noteEmptyRange = "A range ends before it begins, and such a range cannot be granted. Correct the client."
	noteMore       = "The call needs more ranges than the member keeps. After these grants, repeat the call, and look " +
		"here again. Or grant a prefix that has all its keys."
	notePerLease = "The client names its key after its lease, as for a lock or an election. Each attempt has another " +
		"lease, so it needs the whole prefix."
)

// remedyFor returns the troupectl commands and the notes that tell an administrator how to allow the denied call d,
// given the current users and roles p. The commands never grant the root role. They never add a user either, because
// the user may have been deleted on purpose.
func remedyFor(d usage.Denial, p *authactor.Policy) remedy {
	r := remedy{Commands: []string{}, Notes: []string{}}
	switch {
	case d.User == "":
		r.note(noteAnonymous)
	case allowedSince(d, p):
		r.Allowed = true
	case d.Needs.Root:
		r.note(noteRoot)
	case p.User(d.User) == nil:
		r.note(noteNoUser)
	default:
		r.addGrants(d, p)
	}
	return r
}

func (r *remedy) note(text string) {
	if !slices.Contains(r.Notes, text) {
		r.Notes = append(r.Notes, text)
	}
}

func allowedSince(d usage.Denial, p *authactor.Policy) bool {
	if p.CheckRoot(proto.Identity{User: d.User}) == nil {
		return true
	}
	lacks := func(n authactor.Need) bool { return !isMet(d.User, n, p) }
	return !d.Needs.Root && !d.Needs.More && !slices.ContainsFunc(d.Needs.Ranges, lacks)
}

func isCut(n authactor.Need) bool { return max(len(n.Key), len(n.End)) == usage.DeniedBytesMax }

// isMet reports whether the user now has the permission n. If n's key was truncated when the denial was recorded, the
// user must have the permission for every key that begins with the truncated key.
func isMet(user string, n authactor.Need, p *authactor.Policy) bool {
	if isCut(n) {
		last := n.Key
		if len(n.End) > 0 {
			last = n.End
		}
		if shapeOf(n) != shapeFromKey {
			n.End = []byte(clientv3.GetPrefixRangeEnd(string(last)))
		}
	}
	return p.Meets(user, n)
}

func (r *remedy) addGrants(d usage.Denial, p *authactor.Policy) {
	role := p.RoleToGrant(d.User)
	if !isTypable(d.User) || !isTypable(role.Name) {
		r.note(noteUntypable)
		return
	}
	var grants []string
	for _, n := range d.Needs.Ranges {
		verb, keys := grantOf(n)
		switch {
		case isMet(d.User, n, p):
		case isCut(n):
			r.note(noteLongKey)
		case shapeOf(n) == shapeEmpty:
			r.note(noteEmptyRange)
		case slices.ContainsFunc(keys, func(key string) bool { return !isTypable(key) }):
			r.note(noteBinaryKey)
		default:
			kind := strings.ToLower(p.KindToGrant(role.Name, n).String())
			grants = append(grants, commandOf(verb, append([]string{role.Name, kind}, keys...)...))
		}
	}
	if len(grants) > 0 && !role.Exists {
		r.Commands = append(r.Commands, commandOf("role add", role.Name))
	}
	if len(grants) > 0 && !role.Held {
		r.Commands = append(r.Commands, commandOf("user grant-role", d.User, role.Name))
	}
	r.Commands = append(r.Commands, grants...)
	if d.Needs.PerLease {
		r.note(notePerLease)
	}
	if d.Needs.More {
		r.note(noteMore)
	}
}

// grantOf returns the troupectl subcommand that grants access to a range, and the keys that end its command line.
func grantOf(n authactor.Need) (verb string, keys []string) {
	const grant = "role grant-permission"
	switch shapeOf(n) {
	case shapeKey:
		return grant, []string{string(n.Key)}
	case shapeAll:
		return grant + " --prefix", []string{""}
	case shapeFromKey:
		return grant + " --from-key", []string{string(n.Key)}
	case shapePrefix:
		return grant + " --prefix", []string{string(n.Key)}
	case shapeInterval, shapeEmpty:
	}
	return grant, []string{string(n.Key), string(n.End)}
}

func isTypable(word string) bool { return word == "" || printable([]byte(word)) == word }

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// commandOf returns a troupectl command line that is quoted for a POSIX shell. The words come from clients, and must
// have passed isTypable.
func commandOf(verb string, words ...string) string {
	command := []string{"troupectl", verb}
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") }) {
		command = append(command, "--")
	}
	for _, word := range words {
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
		}
		command = append(command, word)
	}
	return strings.Join(command, " ")
}
