package protections

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/proto"
)

// StoreID returns a short hash of the URL of an object store, for use as proto.BackupSettings.Store.
func StoreID(url string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(url))) }

// PublicKeys returns the recipients' public keys, sorted and without duplicates, for use as proto.BackupSettings.Keys.
func PublicKeys(recipients []age.Recipient) (keys []string) {
	for _, r := range recipients {
		keys = append(keys, fmt.Sprint(r))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// BackupPolicy combines the backup settings of all members that use the same object store as this member. o.Backup must
// not be nil.
func (o Own) BackupPolicy(m *proto.Membership) backupactor.Policy {
	var p backupactor.Policy
	keys := o.Backup.Keys
	for _, id := range o.otherMembersWithStore(m) {
		other := m.Settings[id].Backup
		p.OtherRetentions = append(p.OtherRetentions,
			backupactor.Retention{Age: other.Retention, Default: other.DefaultRetention})
		if len(keys) == 0 { // encrypting with another member's keys is better than not encrypting
			keys = other.Keys
		}
	}
	if agreement := m.KeyAgreement(o.Backup.Store); agreement != nil {
		keys, p.KeysAgreed = agreement.Keys, true
	}
	if !slices.Equal(keys, o.Backup.Keys) {
		p.OtherKeys = keys
	}
	p.AllPublished = len(m.Settings) == len(m.Members)
	return p
}

func (o Own) otherMembersWithStore(m *proto.Membership) []proto.MemberID {
	return slices.DeleteFunc(m.MembersWithStore(o.Backup.Store), func(id proto.MemberID) bool { return id == o.ID })
}

// backupOverrides returns the backup settings of this member that the cluster's combined settings override. retention
// is the retention that is in effect.
func (o Own) backupOverrides(m *proto.Membership, retention time.Duration) (all []override) {
	if o.Backup == nil {
		return nil
	}
	membersWith := func(differs func(*proto.BackupSettings) bool) (names []string) {
		for _, id := range o.otherMembersWithStore(m) {
			if differs(m.Settings[id].Backup) {
				names = append(names, m.NameOf(id))
			}
		}
		slices.Sort(names)
		return names
	}
	if keys := o.BackupPolicy(m).OtherKeys; keys != nil {
		all = append(all, override{flag: keysFlag, inForce: strings.Join(keys, ","),
			members: membersWith(func(b *proto.BackupSettings) bool { return !slices.Equal(b.Keys, o.Backup.Keys) })})
	}
	own := o.Backup.Retention
	longer := membersWith(func(b *proto.BackupSettings) bool { return b.DefaultRetention || isLonger(b.Retention, own) })
	if !o.Backup.DefaultRetention && isLonger(retention, own) && len(longer) > 0 {
		all = append(all, override{flag: retentionFlag, inForce: describeRetention(retention), members: longer})
	}
	return all
}

// isLonger reports whether the retention a is longer than b. A retention of 0 is unlimited.
func isLonger(a, b time.Duration) bool { return b != 0 && (a == 0 || a > b) }
