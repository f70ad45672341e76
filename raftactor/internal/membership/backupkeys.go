package membership

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"troupe/proto"
)

// retiredKeysMax bounds proto.KeyAgreement.Retired. The oldest keys are forgotten first.
const retiredKeysMax = 256

// agreeOnKeys returns the backup keys that are in force for a store in m. current was in force before, and may be nil.
//
// A member cannot tell whether its own keys are outdated or new, so the members with that store vote:
//   - Keys take effect when more than half of those members have exactly these keys.
//   - Having no key never wins.
//   - A key that was given up may have leaked, so it returns only if all those members have it.
//
// While any member's settings are unknown, proto.Membership.KeyAgreement hides the result, so current is nil.
func agreeOnKeys(m *proto.Membership, store string, current *proto.KeyAgreement) *proto.KeyAgreement {
	ids := m.MembersWithStore(store)
	electorate := len(ids)
	if current == nil {
		// Members that have yet to start count too. Otherwise the first member to start after a restore would be a
		// majority of one, and could impose an outdated key on the second.
		electorate += len(m.Members) - len(m.Settings)
		// Members without keys do not count yet. They could prevent any agreement, and each member would keep its own keys.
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

// replaceKeys retires the keys of current that are not among the new ones. current may be nil.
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

// hashKey shortens a public key, which has 2 KB if it is post-quantum.
func hashKey(key string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(key))) }
