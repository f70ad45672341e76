package autobootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/proto/urltext"
)

// Identity is the description of itself that a member sends with each Question and Response.
type Identity struct {
	ID   proto.MemberID `json:"id"`
	Name string         `json:"name"`
	// Listed is the member's --initial-cluster, as a map from member names to sorted peer URLs. Token is a digest of its
	// --initial-cluster-token.
	Listed map[string][]string `json:"listed"`
	Token  string              `json:"token"`
	// StaysLearner is true if the member's --learner-role is standby or read-only.
	StaysLearner bool `json:"staysLearner,omitempty"`
}

// PeerURLs returns the member's own peer URLs, as its --initial-cluster lists them.
func (i *Identity) PeerURLs() []string { return i.Listed[i.Name] }

// ListedURLs returns all peer URLs in the member's --initial-cluster, including the member's own.
func (i *Identity) ListedURLs() (urls []string) {
	for _, name := range i.names() {
		urls = append(urls, i.Listed[name]...)
	}
	return urls
}

func (i *Identity) names() []string { return slices.Sorted(maps.Keys(i.Listed)) }

// agrees reports whether two members have the same --initial-cluster and token, and so could bootstrap a cluster
// together.
func (i *Identity) agrees(other *Identity) bool {
	return i.Token == other.Token && maps.EqualFunc(i.Listed, other.Listed, slices.Equal)
}

// Purpose is the reason for which a Question is sent.
type Purpose string

// The purposes of a Question.
const (
	// Inspect only asks for the receiver's state, and changes nothing.
	Inspect Purpose = "look"
	// Confirm is the second round of questions, with which the bootstrapping member verifies that all members are still
	// empty.
	Confirm Purpose = "confirm"
	// Join asks the leader to make the next membership change that is needed to admit the caller.
	Join Purpose = "join"
)

// Question is the request that a member posts to Path on a peer, to learn the peer's state or to be admitted.
type Question struct {
	Purpose Purpose  `json:"purpose"`
	From    Identity `json:"from"`
	// Former is the member ID that the caller's damaged files belong to, or 0.
	Former proto.MemberID `json:"former,omitempty"`
}

// Stage describes whether a member has data.
type Stage string

// The stages of a member.
const (
	// Empty means that the member has no data.
	Empty Stage = "empty"
	// Ready means that the member has no data, and agrees to a new, empty cluster. It has found all listed members and
	// their backups empty, and has stored its ID on disk.
	Ready Stage = "ready"
	// Opening means that the member is creating or opening its data directory.
	Opening Stage = "opening"
	// Damaged means that the member has files that it cannot use, and is asking to be replaced.
	Damaged Stage = "damaged"
	// Running means that the member has data.
	Running Stage = "running"
)

// Response is the response to a Question.
type Response struct {
	Identity
	Stage Stage `json:"stage"`
	// Blocker is a reason for the operator. From a member without data, or one that has damaged files or is restoring, it
	// explains why that member would not take part in a new cluster. From a running member that was asked to admit the
	// caller, it explains why the caller has not been admitted.
	Blocker string `json:"obstacle,omitempty"`
	// Called is true if the responding member has no data, but a member of some cluster is sending raft requests to it.
	Called bool `json:"called,omitempty"`
	// Backup describes what a member without data has found at its --backup-url. It is nil until the member has read that
	// URL. Accepts is the backup from which the member has agreed to begin a new cluster, after storing its ID on disk.
	// That may be another member's backup. Accepts is nil if the member has not agreed to any.
	Backup  *Backup `json:"backup,omitempty"`
	Accepts *Backup `json:"accepts,omitempty"`
	// Duplicate is true if the leader has found a running member that has the caller's name or peer URL.
	Duplicate bool `json:"duplicate,omitempty"`

	// Only a Running member sets the remaining fields. Members is the membership that it has applied, which may be out of
	// date.
	Cluster proto.ClusterID `json:"cluster,omitempty"`
	Members []proto.Member  `json:"members,omitempty"`
	Leader  proto.MemberID  `json:"leader,omitempty"`
	// Removed is true if the caller's ID has been removed from the cluster.
	Removed bool `json:"removed,omitempty"`
	// FormerRemoved is true if the ID in Question.Former has been removed from the cluster. FormerForcedOut is true if
	// --force-new-cluster has removed that ID. Only the member that was started with that flag can set FormerForcedOut.
	FormerRemoved   bool `json:"formerRemoved,omitempty"`
	FormerForcedOut bool `json:"formerForcedOut,omitempty"`
}

func (a *Response) empty() bool { return a.Stage == Empty || a.Stage == Ready }

// hesitation returns, for a message, the name of a member that has not agreed to a new cluster, and the reason.
func (a *Response) hesitation() string {
	return fmt.Sprintf("%s (%s)", a.Name, cmp.Or(a.Blocker, "it has not heard from all members"))
}

// accepts reports whether the member has agreed to a new cluster that begins from source. The zero source stands for an
// empty cluster.
func (a *Response) accepts(source Backup) bool {
	if source == (Backup{}) {
		return a.Stage == Ready
	}
	return a.Accepts != nil && *a.Accepts == source
}

// ownURLs returns the peer URLs of the responding member: those in its flags, and, if it is in a cluster, also those in
// that cluster's membership.
func (a *Response) ownURLs() []string {
	if i := slices.IndexFunc(a.Members, func(m proto.Member) bool { return m.ID == a.ID }); i >= 0 {
		return slices.Concat(a.Members[i].PeerURLs, a.PeerURLs())
	}
	return a.PeerURLs()
}

// Reply is the outcome of a question at one URL.
type Reply struct {
	URL string
	// Response is nil if the request has failed. Err then contains the reason.
	Response *Response
	Err      error
}

// Plan describes the identity and the cluster with which a member creates its WAL. The zero Plan means that there is
// nothing to create, because a restore has filled the data directory.
type Plan struct {
	Member  proto.MemberID
	Cluster proto.ClusterID
	// Members includes the member itself, and is sorted by ID.
	Members []proto.Member
	// Joining is true if Members are not the initial members of a cluster that began empty. The member then cannot write
	// the bootstrap entries itself, and must get its whole log from the leader.
	Joining bool
}

// genuine returns a copy of replies in which each response from the wrong process is replaced by an error. A stale DNS
// record can lead to any process, even to a member of another cluster with the same token.
//
// A response is genuine only if the URL that was asked is one of the responder's own peer URLs. If listed, which maps
// member names to URLs, contains that URL, the responder must also have the listed name.
func genuine(replies []Reply, listed map[string][]string) []Reply {
	replies = slices.Clone(replies)
	for i, r := range replies {
		if r.Response == nil {
			continue
		}
		meant := slices.Contains(r.Response.ownURLs(), r.URL)
		for name, urls := range listed {
			meant = meant && (name == r.Response.Name || !slices.Contains(urls, r.URL))
		}
		if !meant {
			replies[i] = Reply{URL: r.URL, Err: fmt.Errorf("%s leads to the member %s at %s; check DNS and "+
				"--initial-cluster", r.URL, r.Response.Name, strings.Join(slices.Compact(r.Response.ownURLs()), ","))}
		}
	}
	return replies
}

// replyAt returns the best of the replies from a member's URLs. That is the first reply with a response, or else the
// last failure.
func replyAt(replies []Reply, urls []string) (found Reply) {
	for _, r := range replies {
		if found.Response == nil && slices.Contains(urls, r.URL) {
			found = r
		}
	}
	return found
}

func overlap(a, b []string) bool {
	b = urltext.PlainAll(b)
	return slices.ContainsFunc(a, func(url string) bool { return slices.Contains(b, urltext.Plain(url)) })
}
