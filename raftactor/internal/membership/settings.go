package membership

import (
	"maps"
	"slices"

	"troupe/proto"
)

// This file applies a proto.Publication. Like the rest of the package, it never changes a membership in place.

// setSettings replaces the settings of one member in next. settings may be nil.
func setSettings(next *proto.Membership, id proto.MemberID, settings *proto.MemberSettings) {
	all := map[proto.MemberID]*proto.MemberSettings{}
	maps.Copy(all, next.Settings)
	if all[id] = settings; settings == nil {
		delete(all, id)
	}
	if next.Settings = all; len(all) == 0 {
		next.Settings = nil
	}
}

// applyPublication applies p to the membership next, and returns the writes to the cluster bucket. p holds the backup
// settings and certificate revocations that member id has published in the raft entry at index. p is nil if the member
// runs a program that publishes no settings. The member's earlier settings are then dropped.
func applyPublication(next *proto.Membership, id proto.MemberID, p *proto.Publication,
	index proto.Index) []proto.BucketWrite {
	if p == nil {
		setSettings(next, id, nil)
		return nil
	}
	settings := p.Settings
	settings.Index, settings.Agreement = index, nil
	// AskedAt is the index at which the member last asked the others to publish their settings again. A value beyond this
	// entry's index comes from the files of another timeline, such as the cluster before a restore. It is lowered, because
	// the entries in which the others publish next would be below it, and so would not count as responses.
	if p.Ask || settings.AskedAt > index {
		settings.AskedAt = index
	}
	setSettings(next, id, &settings)
	return changeRevocations(next, p.RevocationChange, index)
}

func changeRevocations(next *proto.Membership, change proto.RevocationChange,
	index proto.Index) (writes []proto.BucketWrite) {
	if change.Add == "" && len(change.Delete) == 0 {
		return nil
	}
	records := map[string]proto.RevocationRecord{}
	maps.Copy(records, next.Revocations.All())
	key := func(id string) []byte { return []byte(proto.RevocationKeyPrefix + id) }
	for _, id := range change.Delete {
		if _, exists := records[id]; exists {
			delete(records, id)
			writes = append(writes, proto.BucketWrite{Bucket: proto.BucketCluster, Key: key(id), Delete: true})
		}
	}
	if change.Add != "" {
		id, record := proto.RevocationID(change.Add), proto.RevocationRecord{Index: index, Text: change.Add}
		records[id] = record
		writes = append(writes, proto.BucketWrite{Bucket: proto.BucketCluster, Key: key(id), Value: record.Encode()})
	}
	next.Revocations = &proto.Revocations{Records: records}
	return writes
}

// settleSettings runs after the member changed was removed or has published its settings. It recomputes which backup
// encryption keys are in force in next (see agreeOnKeys). It drops all settings if the cluster has neither a continuous
// backup nor a certificate revocation. It returns the database writes for the other members whose settings now differ
// from their settings in previous.
func settleSettings(previous, next *proto.Membership, changed proto.MemberID) (writes []proto.BucketWrite) {
	if !next.SharesSettings() {
		next.Settings = nil
	}
	for _, member := range next.Members {
		settings := next.Settings[member.ID]
		if settings != nil && settings.Backup != nil {
			store := settings.Backup.Store
			if agreed := agreeOnKeys(next, store, previous.KeyAgreement(store)); !sameAgreement(agreed, settings.Agreement) {
				updated := *settings
				updated.Agreement = agreed
				setSettings(next, member.ID, &updated)
			}
		}
		if member.ID != changed && next.Settings[member.ID] != previous.Settings[member.ID] {
			writes = append(writes, MemberWrite(next, member.ID))
		}
	}
	return writes
}

func sameAgreement(a, b *proto.KeyAgreement) bool {
	if a == nil || b == nil {
		return a == b
	}
	return slices.Equal(a.Keys, b.Keys) && slices.Equal(a.Retired, b.Retired)
}
