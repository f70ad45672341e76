package autobootstrap

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/raftactor"
)

// Conclusion is what a member without data concludes from one round of responses from its peers.
type Conclusion uint8

// The possible conclusions.
const (
	// Wait means that the responses allow no action yet, so the member asks again later.
	Wait Conclusion = iota
	// AllEmpty means that every member in --initial-cluster has responded, has no data, and has the same list and token.
	AllEmpty
	// Enroll means that a cluster is running, and that the member must ask its leader to be admitted.
	Enroll
	// Adopt means that a running cluster already has the member's ID in its membership, so the member can join it.
	Adopt
	// Renew means that the cluster removed the member's ID before the member had joined, so the member needs a new ID.
	Renew
	// Refuse means that the member must not start, because another running member has its name or its peer URL.
	Refuse
)

// Finding is a Conclusion, with the details that the member needs to act on it.
type Finding struct {
	Conclusion Conclusion
	// Reason tells the operator what the member is waiting for. With AllEmpty, Reason is empty if this member may
	// bootstrap the cluster.
	Reason string
	// Plan is, with Adopt, the cluster to join. With AllEmpty, Plan is the cluster to bootstrap, and is zero unless this
	// member is the one that bootstraps it.
	Plan Plan
	// IDs and Called are set if the Conclusion is AllEmpty, which means that no member in --initial-cluster has data. IDs
	// has the IDs of all those members. Called is true if any of those members is receiving raft requests from an existing
	// cluster.
	IDs    []proto.MemberID
	Called bool
	// Source is the backup from which the new cluster begins, and points to a zero Backup if the cluster begins empty.
	// Source is nil while no cluster may be bootstrapped.
	Source *Backup
	// Earlier is the name of the member whose backup the operator must restore by hand, or "".
	Earlier string
	// LeaderURLs is set with Enroll. It has the peer URLs of the leader that the member must ask to be admitted.
	LeaderURLs []string
	// Replaced is true if this member has damaged files, and the cluster has already removed the member ID that those
	// files belong to.
	Replaced bool
}

// Assess decides what the member self, which has no data, does next. replies are the results of one Question, which was
// sent either to self.ListedURLs or to a leader.
func Assess(self *Identity, replies []Reply) Finding {
	var running []*Response
	replies = genuine(replies, self.Listed)
	for _, r := range replies {
		a := r.Response
		switch {
		case a == nil:
		case a.Duplicate:
			return Finding{Conclusion: Refuse, Reason: a.Blocker}
		case a.ID != self.ID && a.Stage == Running && slices.Contains(self.PeerURLs(), r.URL):
			return Finding{Conclusion: Refuse, Reason: stillRuns(a.Name, a.ID, r.URL)}
		case a.Stage == Running:
			running = append(running, a)
		}
	}
	if len(running) > 0 {
		return assessCluster(self, running)
	}
	return assessEmpty(self, replies)
}

// Refusal returns a message that explains why a leader has not admitted the member. replies are the results of sending
// a Join question to the leader's peer URLs.
func Refusal(replies []Reply) string {
	replies = genuine(replies, nil)
	for _, r := range replies {
		if a := r.Response; a != nil {
			return fmt.Sprintf("waiting for %s to admit this member: %s", a.Name, cmp.Or(a.Blocker, "it has no data"))
		}
	}
	return fmt.Sprintf("waiting for the leader to admit this member: %v", replies[0].Err)
}

func stillRuns(name string, id proto.MemberID, url string) string {
	return fmt.Sprintf("member %s (%s) is running at %s; give this process a --name and a peer URL of its own",
		name, id, url)
}

func assessCluster(self *Identity, running []*Response) Finding {
	first := running[0]
	for _, a := range running {
		if a.Cluster != first.Cluster {
			return Finding{Conclusion: Wait, Reason: fmt.Sprintf("%s is in cluster %s and %s in cluster %s; check their "+
				"volumes and --initial-cluster, and compare them with `troupectl doctor`", first.Name, first.Cluster, a.Name,
				a.Cluster)}
		}
	}
	if slices.ContainsFunc(running, func(a *Response) bool { return a.Removed }) {
		return Finding{Conclusion: Renew, Reason: "this member was removed before it had joined, and takes a new ID"}
	}
	for _, a := range running {
		if slices.ContainsFunc(a.Members, func(m proto.Member) bool { return m.ID == self.ID }) {
			return Finding{Conclusion: Adopt, Plan: adopt(self.ID, a)}
		}
	}
	found := Finding{Conclusion: Wait,
		Reason: fmt.Sprintf("waiting for cluster %s, of which %s has data, to have a leader; "+
			"that needs a quorum of its voters", first.Cluster, first.Name)}
	if !slices.ContainsFunc(running, func(a *Response) bool { return len(a.Members) > 0 }) {
		found.Reason = fmt.Sprintf("%s has joined cluster %s, but no member that answers has received its data. If the "+
			"member that restored it has lost its volume, move all data directories aside to restore again", first.Name,
			first.Cluster)
	}
	for _, a := range running {
		i := slices.IndexFunc(a.Members, func(m proto.Member) bool { return m.ID == a.Leader })
		// A peer may still report this member's predecessor, which had the same peer URL, as the leader. Skip such a
		// response. Among the other responses, prefer one from a member that reports itself as the leader.
		if i < 0 || len(a.Members[i].PeerURLs) == 0 || overlap(a.Members[i].PeerURLs, self.PeerURLs()) {
			continue
		}
		if found.Conclusion == Wait || a.Leader == a.ID {
			found = Finding{Conclusion: Enroll, LeaderURLs: a.Members[i].PeerURLs}
		}
	}
	return found
}

// adopt returns the plan for joining the cluster of the response a, whose membership already contains id.
//
// If the cluster began empty and still has exactly its initial members, the plan is not Joining, and the member writes
// the bootstrap entries into its own log. The other initial members can then form a quorum even if the member that
// bootstrapped the cluster is down. adopt recognizes this case by the cluster ID, which for a cluster that began empty
// is a hash of the initial members' IDs.
func adopt(id proto.MemberID, a *Response) Plan {
	members := slices.SortedFunc(slices.Values(a.Members), byID)
	return Plan{Member: id, Cluster: a.Cluster, Members: members, Joining: raftactor.NewClusterID(members) != a.Cluster}
}

func byID(a, b proto.Member) int { return cmp.Compare(a.ID, b.ID) }

func assessEmpty(self *Identity, replies []Reply) Finding {
	found := Finding{Conclusion: AllEmpty}
	var responses []*Response
	var missing []string
	for _, name := range self.names() {
		r := replyAt(replies, self.Listed[name])
		// A member may be unable to reach its own peer URL, so it does not depend on a response from itself.
		if name == self.Name && (r.Response == nil || r.Response.ID == self.ID && r.Response.Backup == nil) {
			r.Response = &Response{Identity: *self, Stage: Ready, Backup: &Backup{}}
		}
		if problem := whyNotEmpty(self, name, r); problem != "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", name, problem))
			continue
		}
		responses = append(responses, r.Response)
		found.IDs, found.Called = append(found.IDs, r.Response.ID), found.Called || r.Response.Called
	}
	switch {
	case len(missing) > 0:
		return Finding{Conclusion: Wait, Reason: "waiting for " + strings.Join(missing, ", ")}
	case !slices.ContainsFunc(responses, votes):
		return Finding{Conclusion: Wait, Reason: "waiting for a voter: every listed member has a --learner-role that stays"}
	}
	newest, blocker := newestBackup(responses)
	switch {
	case blocker != "":
		found.Reason = blocker
	case newest == nil:
		found.plan(self, responses, responses[slices.IndexFunc(responses, votes)], Backup{})
	case newest.Backup.Target != "" && votes(newest):
		found.plan(self, responses, newest, *newest.Backup)
	default: // Only one member prints the command, because a restore on each member would create separate clusters.
		found.Earlier = newest.Name
		found.Reason = "all members are empty, but --backup-url holds a backup. Restore it on " + newest.Name +
			" alone, which prints the command"
	}
	return found
}

func votes(a *Response) bool { return !a.StaysLearner }

// plan completes f for a new cluster that is restored from the backup source, or that begins empty if source is zero.
// initialMember is the member chosen to bootstrap the cluster, and f.Plan is set only if that is self. The bootstrap
// waits until all members have agreed to source, and until then f.Reason names the members that have not.
func (f *Finding) plan(self *Identity, responses []*Response, initialMember *Response, source Backup) {
	var voters []proto.Member
	var unready []string
	for _, a := range responses {
		if !a.accepts(source) {
			unready = append(unready, a.hesitation())
		}
		if votes(a) {
			voters = append(voters, proto.Member{ID: a.ID, Name: a.Name, PeerURLs: a.PeerURLs()})
		}
	}
	f.Source = &source
	if len(unready) > 0 {
		f.Reason = "waiting for " + strings.Join(unready, ", ")
	}
	if initialMember.ID != self.ID {
		f.Reason = cmp.Or(f.Reason, "waiting for "+initialMember.Name+" to found the cluster")
		return
	}
	slices.SortFunc(voters, byID)
	f.Plan = Plan{Member: self.ID, Cluster: raftactor.NewClusterID(voters), Members: voters}
	if source != (Backup{}) {
		// A restored cluster gets an ID that is not the hash of its members' IDs, which shows adopt that the log does not
		// begin empty. The ID depends on the restoring member and on the source. So two restores among the same members can
		// never be mistaken for one cluster.
		f.Plan.Cluster = proto.ClusterID(raftactor.NewMemberID(self.PeerURLs(), fmt.Sprint(f.Plan.Cluster, source)))
	}
}

// whyNotEmpty returns "" if the reply r shows that the listed member name has no data, and has the same token and list
// as self. Otherwise it returns the reason why that member does not count as empty.
func whyNotEmpty(self *Identity, name string, r Reply) string {
	switch a := r.Response; {
	case a == nil:
		return fmt.Sprint(r.Err)
	case name == self.Name && a.ID != self.ID:
		return fmt.Sprintf("another process, named %s, answers at %s", a.Name, r.URL)
	case !a.empty():
		return cmp.Or(a.Blocker, "it is opening its data directory")
	case a.Token != self.Token:
		return "it has another --initial-cluster-token"
	case !a.agrees(self):
		return "it has another --initial-cluster, with " + strings.Join(a.names(), ", ")
	}
	return ""
}
