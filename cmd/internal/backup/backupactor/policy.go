package backupactor

import (
	"errors"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"troupe/cmd/internal/backup/continuous"
)

var errKeysChanged = errors.New("the members have agreed on other keys")

// Policy is what follows from the settings that the members with this store have published. The zero value leaves the
// member to its own settings.
type Policy struct {
	// OtherKeys, unless empty, are public keys that replace Config.Recipients.
	OtherKeys []string
	// KeysAgreed is set if all members with this store use the same keys, as of the last applied entry.
	KeysAgreed bool
	// AllPublished is set if the settings of every member are known.
	AllPublished bool
	// OtherRetentions are those of the other members.
	OtherRetentions []Retention
}

// Retention is a member's Settings.Retention and Settings.DefaultRetention.
type Retention struct {
	Age     time.Duration
	Default bool
}

// keyring is the public keys that objects are encrypted to. It is empty for plaintext.
type keyring struct {
	recipients []age.Recipient
	ids        []string
}

func newKeyring(recipients []age.Recipient) keyring {
	return keyring{recipients, continuous.KeyIDs(recipients)}
}

// keyChooser turns a Policy into a keyring, and parses keys only when they change.
type keyChooser struct {
	own, other keyring
	otherKeys  []string
}

func (k *keyChooser) choose(p Policy) keyring {
	if !slices.Equal(p.OtherKeys, k.otherKeys) {
		recipients, _ := continuous.ParseRecipients(strings.Join(p.OtherKeys, ",")) // a later release may know more kinds
		k.other, k.otherKeys = newKeyring(recipients), p.OtherKeys
	}
	if len(k.other.ids) == 0 {
		return k.own
	}
	return k.other
}

// The keys can change with any applied entry. No entry after that one may be encrypted to the earlier keys:
//
//   - A round covers the entries that were applied when it began, so it keeps the keys of that moment.
//   - A chain's first segment and a base contain later entries. They are given up if the keys have changed meanwhile.

// keysOutdated reports whether the next round will use other keys.
func (c *core) keysOutdated() bool { return !slices.Equal(c.wantedKeys.ids, c.keys.ids) }

// adoptKeys runs at the beginning of a round.
func (c *core) adoptKeys() {
	if !c.keysOutdated() && c.keysSince != 0 {
		return
	}
	c.keys, c.keysSince = c.wantedKeys, c.applied
	c.search.refusedUntil, c.search.metPlaintext = time.Time{}, false
	c.schedule.nextBase = time.Time{}
}

// awaitsWriterKeys reports whether the writer is about to use this member's keys. All members change their keys at the
// same entry, and the head ends before it.
func (c *core) awaitsWriterKeys(head *continuous.Header) bool {
	return c.policy.KeysAgreed && (c.keysOutdated() || head.Segment.Last < c.keysSince)
}
