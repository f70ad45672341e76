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

// Policy has the backup settings that this member derives from the published settings of all members that use the same
// object store. With the zero value, the member uses only its own settings.
type Policy struct {
	// OtherKeys, unless empty, are public keys that replace Config.Recipients.
	OtherKeys []string
	// KeysAgreed is set if, as of the last applied entry, all members with this object store use the same keys.
	KeysAgreed bool
	// AllPublished is set if every member of the cluster has published its settings.
	AllPublished bool
	// OtherRetentions are the retention settings of the other members with this object store.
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
		// A later release may publish a kind of key that this release cannot parse. The member then uses its own keys.
		recipients, _ := continuous.ParseRecipients(strings.Join(p.OtherKeys, ","))
		k.other, k.otherKeys = newKeyring(recipients), p.OtherKeys
	}
	if len(k.other.ids) == 0 {
		return k.own
	}
	return k.other
}

// Any applied entry can change the encryption keys, and no entry after such a change may be encrypted to the old keys.
// Two rules ensure that:
//
//   - A round, which is one cycle of uploading a log segment, backs up only the entries that were applied before it
//     began. So it can use the keys from its beginning throughout.
//   - A chain's first segment and a base backup contain entries that were applied after the round began. So they are
//     abandoned if the keys have changed in the meantime.

// keysOutdated reports whether the encryption keys have changed since the current or last round began.
func (c *core) keysOutdated() bool { return !slices.Equal(c.wantedKeys.ids, c.keys.ids) }

// adoptKeys runs at the beginning of a round, and switches to the encryption keys that the current policy requires.
func (c *core) adoptKeys() {
	if !c.keysOutdated() && c.keysSince != 0 {
		return
	}
	c.keys, c.keysSince = c.wantedKeys, c.applied
	c.search.refusedUntil, c.search.metPlaintext = time.Time{}, false
	c.schedule.nextBase = time.Time{}
}

// awaitsWriterKeys reports whether the keys of the chain's writer differ from this member's only temporarily. Members
// that have agreed on their keys all switch at the same raft entry. So the difference is temporary if this member has
// yet to switch, or if head, the writer's last segment, ends before the index at which this member switched.
func (c *core) awaitsWriterKeys(head *continuous.Header) bool {
	return c.policy.KeysAgreed && (c.keysOutdated() || head.Segment.Last < c.keysSince)
}
