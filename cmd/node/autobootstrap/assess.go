package autobootstrap

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/raftactor"
)

// Conclusion is what a member without data concludes from one round of answers.
type Conclusion uint8

// The verdicts.
const (
	// Wait means that the answers allow nothing yet.
	Wait Conclusion = iota
	// AllEmpty means that every listed member has answered, has no data, and has the same list.
	AllEmpty
	// Enroll means that a cluster runs, whose leader must be asked.
	Enroll
	// Adopt means that a cluster lists the member's ID.
	Adopt
	// Renew means that the member's ID was removed before it was used.
	Renew
	// Refuse means that another process runs under the member's name.
	Refuse
)

// Finding is a verdict with what follows from it.
type Finding struct {
	Conclusion Conclusion
	// Reason says what the member waits for. With AllEmpty it is empty if this member may found the cluster.
	Reason string
	// Plan is the cluster to adopt. With AllEmpty it is the one to found, and zero unless that is up to this member.
	Plan Plan
	// IDs are those of all listed members, if they are empty. Called says that one of them is being called.
	IDs    []proto.MemberID
	Called bool
	// Source is what the new cluster begins from, or nil while none may be founded.
	Source *Backup
	// Earlier is the member whose backup the operator must restore, or "".
	Earlier string
	// LeaderURLs are where to enroll.
	LeaderURLs []string
	// Replaced says that the cluster has removed the member that the damaged files belong to.
	Replaced bool
}

// Assess judges the replies to a question, which was sent to self.ListedURLs or to a leader.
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

// Refusal says why the replies to a Join have not admitted the member. They are those of a leader's URLs.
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
		// The predecessor of this member may be remembered as the leader. A member that says so of itself knows best.
		if i < 0 || len(a.Members[i].PeerURLs) == 0 || overlap(a.Members[i].PeerURLs, self.PeerURLs()) {
			continue
		}
		if found.Conclusion == Wait || a.Leader == a.ID {
			found = Finding{Conclusion: Enroll, LeaderURLs: a.Members[i].PeerURLs}
		}
	}
	return found
}

// adopt writes the founders' first entries too, if it can, so that the others are a quorum without the first of them.
// The ID of a cluster that began empty is a hash of the founders' IDs.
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
		// A member may not reach its own URL.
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
	default: // A command on every member would invite a restore on each, which makes as many clusters.
		found.Earlier = newest.Name
		found.Reason = "all members are empty, but --backup-url holds a backup. Restore it on " + newest.Name +
			" alone, which prints the command"
	}
	return found
}

func votes(a *Response) bool { return !a.StaysLearner }

// plan completes the finding for a new cluster, which one member founds once all have accepted its source.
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
		// Another ID tells adopt that the log does not begin empty. It differs for each founder and source, so that two
		// restores among the same members can never pass for one cluster.
		f.Plan.Cluster = proto.ClusterID(raftactor.NewMemberID(self.PeerURLs(), fmt.Sprint(f.Plan.Cluster, source)))
	}
}

// whyNotEmpty returns why a reply does not show a listed member to be empty, or "".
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
