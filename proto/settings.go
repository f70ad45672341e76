package proto

import (
	"encoding/json"
	"time"

	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Members replicate their backup settings and the revocations of client certificates through raft, so that one member
// with outdated files cannot weaken the cluster's security. This file defines the replicated data. The rules are in
// cmd/node/DESIGN.md.

// RevocationKeyPrefix precedes the ID of a RevocationRecord in the cluster bucket.
const RevocationKeyPrefix = "troupeRevoked/"

// publicationField is the protobuf field of a ClusterMemberAttrSetRequest that contains a Publication as JSON. etcd
// does not know the field, and skips it.
const publicationField = 1000

// StoredMember is the value that is stored for a member in the members bucket.
//
// The member's published settings, mainly those of its continuous backup, are stored inside this record so that they
// cannot become outdated. A program that does not support the Settings field, such as etcd, drops the field whenever
// the member publishes its attributes again. A restore rewrites all members, and drops the field too. So a database
// contains either a member's latest settings, or none.
type StoredMember struct {
	Member
	Settings *MemberSettings `json:"troupe,omitempty"`
}

// MemberSettings are the settings that a member has most recently published through raft. They are immutable.
type MemberSettings struct {
	// Backup is nil for a member without --backup-url.
	Backup *BackupSettings `json:"backup,omitempty"`
	// Unknown lists the other started members whose settings are missing from this member's database.
	Unknown []MemberID `json:"unknown,omitempty"`
	// AskedAt is the index of the last entry in which this member asked the others to publish everything again, or 0.
	AskedAt Index `json:"askedAt,omitempty"`

	// The remaining fields are set when the entry is applied.

	// Index is the index of the entry that contained these settings.
	Index Index `json:"index,omitempty"`
	// Agreement has the backup keys in force. It is the same for all members that back up to the same object store. Read
	// it with Membership.KeyAgreement.
	Agreement *KeyAgreement `json:"agreement,omitempty"`
}

// BackupSettings are a member's own flags for the continuous backup.
type BackupSettings struct {
	// Store identifies the object store. It is a hash of --backup-url.
	Store string `json:"store"`
	// Keys are the public keys of --backup-encrypt-to, sorted.
	Keys []string `json:"keys,omitempty"`
	// Retention is --backup-retention, for which 0 means no limit. DefaultRetention is set if that flag was not given.
	Retention        time.Duration `json:"retentionNanos"`
	DefaultRetention bool          `json:"defaultRetention,omitempty"`
}

// KeyAgreement has the backup encryption keys that the members have agreed on for one object store. It is immutable.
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

// RevocationRecord holds a limited number of certificate revocations, encoded in Text. Only package revocations
// interprets the text.
type RevocationRecord struct {
	// Index is the index of the last entry that added the record.
	Index Index
	Text  string
}

// Publication is the data that troupe adds to the raft entry in which a member publishes its name and client URLs.
type Publication struct {
	Settings MemberSettings `json:"settings"`
	// Ask requests that the other members publish everything again. It sets Settings.AskedAt to the index of this entry.
	Ask bool `json:"ask,omitempty"`
	RevocationChange
}

// RevocationChange deletes any number of RevocationRecords, and adds at most one.
type RevocationChange struct {
	// Delete has the IDs of the records to delete. Add is the text of the record to add, or empty.
	Delete []string `json:"delete,omitempty"`
	Add    string   `json:"add,omitempty"`
}

// AttachTo adds the publication to a request.
func (p *Publication) AttachTo(r *membershippb.ClusterMemberAttrSetRequest) {
	text, _ := json.Marshal(p) // strings and numbers always encode
	tag := protowire.AppendTag(nil, publicationField, protowire.BytesType)
	r.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, text))
}

// PublicationOf returns the publication that is attached to a request. It returns nil if there is none, as in a request
// from etcd or from troupe before 0.14.0.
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

// WithoutSettings returns the started members whose published backup settings (MemberSettings) are unknown. If
// SharesSettings is false, no member has settings. Otherwise such a member usually runs etcd or an earlier troupe,
// which publishes no settings, or this database was being written by such a program when the member published its
// settings.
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

// KeyAgreement returns the backup encryption keys that are in force for an object store, or nil.
//
// The result is nil while the backup settings of any started member are unknown (see WithoutSettings). The operator may
// have replaced the keys while a member ran a program that publishes no settings. The stored keys could then be the old
// keys, which may have leaked.
func (m *Membership) KeyAgreement(store string) *KeyAgreement {
	ids := m.MembersWithStore(store)
	if len(ids) == 0 || len(m.WithoutSettings()) > 0 {
		return nil
	}
	return m.Settings[ids[0]].Agreement
}

// SharesSettings reports whether any member has a continuous backup, or the cluster has a certificate revocation. A
// cluster with neither stores no settings, so that its databases are the same as etcd's.
func (m *Membership) SharesSettings() bool {
	for _, s := range m.Settings {
		if s.Backup != nil {
			return true
		}
	}
	return len(m.Revocations.All()) > 0
}
