package proto

import "slices"

// Member is one member of the cluster, as the members bucket and the peer protocol have it.
type Member struct {
	ID         MemberID `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

// Membership is who is in the cluster and which version it runs at. Immutable; apply makes a new one for each change.
type Membership struct {
	ClusterID ClusterID
	// Members is sorted by id.
	Members []Member
	// Removed holds the ids that may never come back, sorted.
	Removed []MemberID
	// ClusterVersion is "major.minor.0", empty while undecided.
	ClusterVersion string
	// DowngradeTarget is the version a running downgrade goes to, empty when none runs.
	DowngradeTarget string
	// Lowered is the last lowering of the cluster version that this process has applied.
	Lowered Lowering
	// Vacancy is a digest of the members that the removal of a dead voter left, while a standby has yet to take its seat.
	// Otherwise it is empty, or the digest of an earlier membership.
	Vacancy string
	// Settings has what each member has published. A member without an entry has not published, or has not started.
	Settings map[MemberID]*MemberSettings
	// Revocations may be nil.
	Revocations *Revocations
}

// Lowering is an entry that lowered the cluster version, and the version before it. The log up to that entry may hold
// what members of the lower version cannot read. The zero value is none.
type Lowering struct {
	At   Index
	From string
}

// NameOf returns the name of a member, or "" if it is unknown or has not started yet. m may be nil.
func (m *Membership) NameOf(id MemberID) string {
	if m == nil || m.Member(id) == nil {
		return ""
	}
	return m.Member(id).Name
}

// Member gives the member with that id, or nil.
func (m *Membership) Member(id MemberID) *Member {
	for i := range m.Members {
		if m.Members[i].ID == id {
			return &m.Members[i]
		}
	}
	return nil
}

// HasOtherVoters reports whether a quorum depends on another member than self. m may be nil.
func (m *Membership) HasOtherVoters(self MemberID) bool {
	return m != nil && slices.ContainsFunc(m.Members, func(v Member) bool { return !v.IsLearner && v.ID != self })
}
