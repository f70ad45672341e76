package membership

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"troupe/proto"
)

// retiredKeysMax bounds proto.KeyAgreement.Retired. The oldest keys are forgotten first.
const retiredKeysMax = 256

// agreeOnKeys returns the backup encryption keys that are in force for an object store under the membership m. current
// is the previous agreement, and may be nil.
//
// A member cannot tell whether its own keys are outdated or new. So the members that back up to the store vote with the
// keys that they have published:
//   - A set of keys takes effect when more than half of those members have exactly that set.
//   - The empty set never takes effect.
//   - A key that was retired may have leaked, so it takes effect again only if all of those members have it.
//
// While current is nil, members without keys are left out of the count, and members that have published no settings are
// included. current is nil before the first agreement, and while any started member's settings are unknown (see
// proto.Membership.KeyAgreement).
func agreeOnKeys(m *proto.Membership, store string, current *proto.KeyAgreement) *proto.KeyAgreement {
	ids := m.MembersWithStore(store)
	electorate := len(ids)
	if current == nil {
		// Members that have published no settings, such as those that have not started yet, count in the vote on the backup
		// keys too. Otherwise, after a restore, m1 could start first, be a majority of one, and impose an outdated key on m2.
		electorate += len(m.Members) - len(m.Settings)
		// Until the first agreement, members without keys do not count as voters. They could prevent any majority, and each
		// member would then keep using its own keys.
		for _, id := range ids {
			if len(m.Settings[id].Backup.Keys) == 0 {
				electorate--
			}
		}
	}
	for _, id := range ids {
		keys := m.Settings[id].Backup.Keys
		votes := 0
		for _, other := range ids {
			if slices.Equal(m.Settings[other].Backup.Keys, keys) {
				votes++
			}
		}
		needed := electorate/2 + 1
		if includesRetired(current, keys) {
			needed = electorate
		}
		if len(keys) > 0 && votes >= needed {
			return replaceKeys(current, keys)
		}
	}
	return current
}

func includesRetired(a *proto.KeyAgreement, keys []string) bool {
	return a != nil && slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(a.Retired, hashKey(key)) })
}

// replaceKeys returns an agreement on keys, in which the keys of current that are not in keys are retired. current may
// be nil.
func replaceKeys(current *proto.KeyAgreement, keys []string) *proto.KeyAgreement {
	if current == nil {
		return &proto.KeyAgreement{Keys: keys}
	}
	retired := slices.Clone(current.Retired)
	for _, key := range current.Keys {
		retired = append(retired, hashKey(key))
	}
	for _, key := range keys {
		retired = slices.DeleteFunc(retired, func(hash string) bool { return hash == hashKey(key) })
	}
	if len(retired) == 0 {
		return &proto.KeyAgreement{Keys: keys}
	}
	return &proto.KeyAgreement{Keys: keys, Retired: retired[max(0, len(retired)-retiredKeysMax):]}
}

// hashKey returns a short hash of a public key. A post-quantum key itself has 2 KB.
func hashKey(key string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(key))) }
