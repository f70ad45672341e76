package protections

import (
	"maps"
	"slices"

	"troupe/proto"
)

// Own holds the ID and the backup settings of the local member.
type Own struct {
	ID proto.MemberID
	// Backup is nil without --backup-url.
	Backup *proto.BackupSettings
}

// Publication returns the data that the member attaches to each raft entry in which it publishes its name and client
// URLs. m is the member's current view of the membership.
func (o Own) Publication(m *proto.Membership) *proto.Publication {
	p := &proto.Publication{Settings: proto.MemberSettings{Backup: o.Backup}}
	lacking, stored := m.WithoutSettings(), m.Settings[o.ID]
	if stored == nil {
		stored = &proto.MemberSettings{}
	}
	p.Settings.AskedAt = stored.AskedAt
	p.Ask = slices.ContainsFunc(lacking, func(id proto.MemberID) bool { return !slices.Contains(stored.Unknown, id) })
	for _, id := range lacking {
		if id != o.ID {
			p.Settings.Unknown = append(p.Settings.Unknown, id)
		}
	}
	return p
}

// mustPublish reports whether this member must publish its backup settings through raft. That is so if its settings in
// m are missing or outdated, or if a member has since requested that all members publish again. A cluster without
// backups and revocations needs no published settings.
func (o Own) mustPublish(m *proto.Membership) bool {
	stored := m.Settings[o.ID]
	if stored == nil {
		return o.Backup != nil || m.SharesSettings()
	}
	return stored.Index < lastAsked(m) || !sameBackup(stored.Backup, o.Backup) ||
		!slices.Equal(stored.Unknown, o.Publication(m).Settings.Unknown)
}

func sameBackup(a, b *proto.BackupSettings) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Store == b.Store && slices.Equal(a.Keys, b.Keys) && a.Retention == b.Retention &&
		a.DefaultRetention == b.DefaultRetention
}

// lastAsked returns the index of the last entry in which any member requested that all members publish again, or 0.
func lastAsked(m *proto.Membership) (index proto.Index) {
	for _, s := range m.Settings {
		index = max(index, s.AskedAt)
	}
	return index
}

// recordToRepeat returns the text of a revocation record, a replicated batch of revoked serial numbers, that must be
// published again. That is so if the record was last published before a member requested that all members publish again
// (see lastAsked). It returns "" if there is no such record.
func recordToRepeat(m *proto.Membership) string {
	asked, records := lastAsked(m), m.Revocations.All()
	for _, id := range slices.Sorted(maps.Keys(records)) {
		if r := records[id]; r.Index < asked {
			return r.Text
		}
	}
	return ""
}

// hasEffect reports whether a change would alter the records. Another member may have made the same change first.
func hasEffect(change proto.RevocationChange, r *proto.Revocations) bool {
	exists := func(id string) bool {
		_, found := r.All()[id]
		return found
	}
	return change.Add != "" && !exists(proto.RevocationID(change.Add)) || slices.ContainsFunc(change.Delete, exists)
}
