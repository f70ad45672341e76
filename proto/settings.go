package proto

import (
	"encoding/json"
	"time"

	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Members replicate their backup settings and their clients' revocations through raft, so that one member with outdated
// files cannot weaken the cluster. This file has the data. cmd/node/DESIGN.md has the rules.

// RevocationKeyPrefix precedes the ID of a RevocationRecord in the cluster bucket.
const RevocationKeyPrefix = "troupeRevoked/"

// publicationField is the protobuf field of a ClusterMemberAttrSetRequest that contains a Publication as JSON. etcd
// does not know the field, and skips it.
const publicationField = 1000

// StoredMember is the value of a member in the members bucket.
//
// Storing the settings inside this record keeps them from becoming outdated. A program that does not know the field,
// such as etcd, drops it whenever the member publishes again. A restore rewrites all members, and drops it too. So a
// database contains either a member's latest settings, or none.
type StoredMember struct {
	Member
	Settings *MemberSettings `json:"troupe,omitempty"`
}

// MemberSettings is what a member has published last. It is immutable.
type MemberSettings struct {
	// Backup is nil for a member without --backup-url.
	Backup *BackupSettings `json:"backup,omitempty"`
	// Unknown lists the other members that have started, and whose settings this member's database lacks.
	Unknown []MemberID `json:"unknown,omitempty"`
	// AskedAt is the last entry in which this member asked the others to publish everything again, or 0.
	AskedAt Index `json:"askedAt,omitempty"`

	// The remaining fields are set when the entry is applied.

	// Index is the entry that contained these settings.
	Index Index `json:"index,omitempty"`
	// Agreement is equal for all members with the same store. Read it with Membership.KeyAgreement.
	Agreement *KeyAgreement `json:"agreement,omitempty"`
}

// BackupSettings are a member's own flags for the continuous backup.
type BackupSettings struct {
	// Store is a hash of --backup-url.
	Store string `json:"store"`
	// Keys are the public keys of --backup-encrypt-to, sorted.
	Keys []string `json:"keys,omitempty"`
	// Retention is --backup-retention, for which 0 means no limit. DefaultRetention is set if that flag was not given.
	Retention        time.Duration `json:"retentionNanos"`
	DefaultRetention bool          `json:"defaultRetention,omitempty"`
}

// KeyAgreement has the backup keys that are in force for one store. It is immutable.
type KeyAgreement struct {
	// Keys are public keys, sorted. There is at least one.
	Keys []string `json:"keys"`
	// Retired are hashes of the keys that were in force earlier, oldest first.
	Retired []string `json:"retired,omitempty"`
}

// Revocations are the replicated revocations of client certificates. They are immutable.
type Revocations struct {
	// Records are indexed by their ID, which is a hash of their text.
	Records map[string]RevocationRecord
}

// RevocationRecord has a bounded number of revocations. Only package revocations interprets the text.
type RevocationRecord struct {
	// Index is the last entry that has added the record.
	Index Index
	Text  string
}

// Publication is what troupe adds to the entry with a member's name and client URLs.
type Publication struct {
	Settings MemberSettings `json:"settings"`
	// Ask sets Settings.AskedAt to the index of this entry.
	Ask bool `json:"ask,omitempty"`
	RevocationChange
}

// RevocationChange deletes some records, and adds at most one.
type RevocationChange struct {
	// Delete has IDs, and Add is empty or the text of a record.
	Delete []string `json:"delete,omitempty"`
	Add    string   `json:"add,omitempty"`
}

// AttachTo adds the publication to a request.
func (p *Publication) AttachTo(r *membershippb.ClusterMemberAttrSetRequest) {
	text, _ := json.Marshal(p) // strings and numbers always encode
	tag := protowire.AppendTag(nil, publicationField, protowire.BytesType)
	r.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, text))
}

// PublicationOf returns nil for a request from etcd, or from troupe before 0.14.0.
func PublicationOf(r *membershippb.ClusterMemberAttrSetRequest) *Publication {
	unknown := r.ProtoReflect().GetUnknown()
	field, kind, tagBytes := protowire.ConsumeTag(unknown)
	if field != publicationField || kind != protowire.BytesType {
		return nil
	}
	text, _ := protowire.ConsumeBytes(unknown[tagBytes:])
	p := new(Publication)
	if json.Unmarshal(text, p) != nil {
		return nil
	}
	return p
}

// All returns the records by their ID. r may be nil.
func (r *Revocations) All() map[string]RevocationRecord {
	if r == nil {
		return nil
	}
	return r.Records
}

// WithoutSettings returns the members that have started, and whose settings are unknown. Such a member runs etcd or an
// earlier troupe. Or this database was written by such a program while that member published.
func (m *Membership) WithoutSettings() (ids []MemberID) {
	for _, member := range m.Members {
		if len(member.ClientURLs) > 0 && m.Settings[member.ID] == nil {
			ids = append(ids, member.ID)
		}
	}
	return ids
}

// MembersWithStore returns the members that have published this BackupSettings.Store, sorted by ID.
func (m *Membership) MembersWithStore(store string) (ids []MemberID) {
	for _, member := range m.Members {
		if s := m.Settings[member.ID]; s != nil && s.Backup != nil && s.Backup.Store == store {
			ids = append(ids, member.ID)
		}
	}
	return ids
}

// KeyAgreement returns the keys that are in force for a store, or nil.
//
// The result is nil while any member's settings are unknown. The keys may have been replaced under a program that does
// not publish, and the stored ones could then be those that have leaked.
func (m *Membership) KeyAgreement(store string) *KeyAgreement {
	ids := m.MembersWithStore(store)
	if len(ids) == 0 || len(m.WithoutSettings()) > 0 {
		return nil
	}
	return m.Settings[ids[0]].Agreement
}

// SharesSettings reports whether the cluster has a continuous backup or a revocation. Other clusters store no settings,
// so that their databases are equal to etcd's.
func (m *Membership) SharesSettings() bool {
	for _, s := range m.Settings {
		if s.Backup != nil {
			return true
		}
	}
	return len(m.Revocations.All()) > 0
}
