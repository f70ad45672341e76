package planner

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"troupe/cmd/internal/configfile"
)

const backupURL = "backup-url"

// Text returns the value of a setting if the value is a string, and "" otherwise.
func (s Settings) Text(key string) (text string) {
	_ = json.Unmarshal([]byte(s[key]), &text) // any other value leaves the text empty
	return text
}

// word returns a numeric or boolean setting as lower-case text without quotes. The daemon accepts such values both with
// and without quotes.
func (s Settings) word(key string) string {
	return strings.ToLower(strings.TrimSpace(cmp.Or(s.Text(key), s[key])))
}

// Quota returns quota-backend-bytes, which is 0 for the default and negative for no limit.
func (s Settings) Quota() (bytes int64, valid bool) {
	number, _ := configfile.WholeNumber(cmp.Or(s.word("quota-backend-bytes"), "0"))
	bytes, err := strconv.ParseInt(number, 10, 64)
	return bytes, err == nil
}

var (
	secretKey = regexp.MustCompile(`password|secret|^(auth|discovery.*)-token$|^discovery-(user|config)$`)
	// secretValue matches values that contain a secret: credentials in a URL, a secret under a nested key or in a URL's
	// query, or the age secret key of a backup.
	secretValue = regexp.MustCompile(`(?i)://.*@|(password|secret|token)[\w-]*(=|":)|AGE-SECRET-KEY`)
)

// Secret reports whether a setting must not be printed.
func Secret(key, value string) bool {
	return secretKey.MatchString(key) || secretValue.MatchString(value)
}

// Change is a setting whose value differs between two versions of troupe.yaml. Old or New is "" if that version lacks
// the setting.
type Change struct{ Key, Old, New string }

func (s Settings) changesTo(next Settings) (changes []Change) {
	for _, key := range s.changes(next) {
		changes = append(changes, Change{key, s[key], next[key]})
	}
	return changes
}

// String describes the change without any secret.
func (c Change) String() string {
	shown := func(value string) string {
		if Secret(c.Key, value) {
			return "(hidden)"
		}
		return value
	}
	switch {
	case c.Old == "":
		return "set " + c.Key + " to " + shown(c.New)
	case c.New == "":
		return "DROP " + c.Key + " (now " + shown(c.Old) + ")"
	}
	return "change " + c.Key + " from " + shown(c.Old) + " to " + shown(c.New)
}
