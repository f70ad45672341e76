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

// Identity is what a member says about itself.
type Identity struct {
	ID   proto.MemberID `json:"id"`
	Name string         `json:"name"`
	// Listed is --initial-cluster: the sorted peer URLs by name. Token is a digest of --initial-cluster-token.
	Listed map[string][]string `json:"listed"`
	Token  string              `json:"token"`
	// StaysLearner says that the member's role is standby or read-only.
	StaysLearner bool `json:"staysLearner,omitempty"`
}

// PeerURLs returns the URLs under which the member lists itself.
func (i *Identity) PeerURLs() []string { return i.Listed[i.Name] }

// ListedURLs returns all URLs of the list, the member's own too.
func (i *Identity) ListedURLs() (urls []string) {
	for _, name := range i.names() {
		urls = append(urls, i.Listed[name]...)
	}
	return urls
}

func (i *Identity) names() []string { return slices.Sorted(maps.Keys(i.Listed)) }

// agrees reports whether two members could found a cluster together.
func (i *Identity) agrees(other *Identity) bool {
	return i.Token == other.Token && maps.EqualFunc(i.Listed, other.Listed, slices.Equal)
}

// Purpose says why a question is asked.
type Purpose string

// The purposes.
const (
	// Inspect changes nothing.
	Inspect Purpose = "look"
	// Confirm is the founder's second round.
	Confirm Purpose = "confirm"
	// Join asks the leader for the next change that admits the caller.
	Join Purpose = "join"
)

// Question is a request on the peer port.
type Question struct {
	Purpose Purpose  `json:"purpose"`
	From    Identity `json:"from"`
	// Former is the member that the caller's damaged files belong to, or 0.
	Former proto.MemberID `json:"former,omitempty"`
}

// Stage says whether a member has data.
type Stage string

// The stages.
const (
	// Empty has no data.
	Empty Stage = "empty"
	// Ready has no data, has found every listed member and backup empty, and has its ID on disk.
	Ready Stage = "ready"
	// Opening is creating or opening its data directory.
	Opening Stage = "opening"
	// Damaged has files that it cannot use, and asks to be replaced.
	Damaged Stage = "damaged"
	// Running has data.
	Running Stage = "running"
)

// Response is the response to a Question.
type Response struct {
	Identity
	Stage Stage `json:"stage"`
	// Blocker is why a member without data would not found a cluster, or why a leader has not admitted the caller.
	Blocker string `json:"obstacle,omitempty"`
	// Called says that a member of some cluster sends raft requests to this one, which has no data.
	Called bool `json:"called,omitempty"`
	// Backup is nil until a member without data has looked into its --backup-url. Accepts is the backup, of any member,
	// for whose restore it has its ID on disk, or nil.
	Backup  *Backup `json:"backup,omitempty"`
	Accepts *Backup `json:"accepts,omitempty"`
	// Duplicate says that the leader has found a running member under the caller's name or URL.
	Duplicate bool `json:"duplicate,omitempty"`

	// The other fields are those of a Running member. Members is what it has applied, and may be old.
	Cluster proto.ClusterID `json:"cluster,omitempty"`
	Members []proto.Member  `json:"members,omitempty"`
	Leader  proto.MemberID  `json:"leader,omitempty"`
	// Removed says that the caller's ID was removed from the cluster.
	Removed bool `json:"removed,omitempty"`
	// FormerRemoved says the same of Question.Former. FormerForcedOut says that --force-new-cluster did that, which only
	// the member that it ran on knows.
	FormerRemoved   bool `json:"formerRemoved,omitempty"`
	FormerForcedOut bool `json:"formerForcedOut,omitempty"`
}

func (a *Response) empty() bool { return a.Stage == Empty || a.Stage == Ready }

// hesitation names a member that has not agreed to a new cluster, with its reason.
func (a *Response) hesitation() string {
	return fmt.Sprintf("%s (%s)", a.Name, cmp.Or(a.Blocker, "it has not heard from all members"))
}

// accepts reports whether the member has agreed to a new cluster that begins from a source.
func (a *Response) accepts(source Backup) bool {
	if source == (Backup{}) {
		return a.Stage == Ready
	}
	return a.Accepts != nil && *a.Accepts == source
}

// ownURLs are the member's peer URLs by its flags, and by its cluster if it has one.
func (a *Response) ownURLs() []string {
	if i := slices.IndexFunc(a.Members, func(m proto.Member) bool { return m.ID == a.ID }); i >= 0 {
		return slices.Concat(a.Members[i].PeerURLs, a.PeerURLs())
	}
	return a.PeerURLs()
}

// Reply is the outcome of a question at one URL.
type Reply struct {
	URL string
	// Response is nil if Err says why there is none.
	Response *Response
	Err      error
}

// Plan is the cluster that a member creates its WAL for. The zero value means that the data directory has been filled
// by a restore.
type Plan struct {
	Member  proto.MemberID
	Cluster proto.ClusterID
	// Members includes the member itself, and is sorted by ID.
	Members []proto.Member
	// Joining means that Members are not the founders, so that the log must come from the leader.
	Joining bool
}

// genuine turns each answer into a failure that is not from the member that was meant. A stale DNS record can lead to
// any process, also to one of another cluster with the same token. listed has the names that the URLs must have.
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

// replyAt returns the best reply from a member's URLs: an answer if there is one, otherwise the last failure.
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
