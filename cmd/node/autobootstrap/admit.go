package autobootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"troupe/proto"
	"troupe/raftactor"
)

// Admission holds the facts from which a leader decides whether a candidate, which is a member without data, may join
// the cluster.
type Admission struct {
	Leader, Candidate Identity
	// Members is the current membership.
	Members *proto.Membership
	// Replies are the results of asking at the URLs that the method URLs returns.
	Replies     []Reply
	LearnersMax int
}

// Change is one membership change that is needed to admit a candidate.
type Change struct {
	Verb   raftactor.MemberVerb
	Member proto.Member
}

// DuplicateError refuses a candidate because the member that it would replace is running.
type DuplicateError string

func (e DuplicateError) Error() string { return string(e) }

// ErrAdmitted means that the candidate is a member already.
var ErrAdmitted = errors.New("it is a member already")

// Check makes the checks that need only the membership and the request of the candidate, the member without data that
// asks to join. The leader calls it before it asks any other member. It returns ErrAdmitted if the candidate is a
// member already.
func (a *Admission) Check() error {
	switch c := &a.Candidate; {
	case c.ID == 0 || len(c.PeerURLs()) == 0:
		return errors.New("the request has no member ID or no peer URL")
	case c.Token != a.Leader.Token:
		return errors.New("the cluster has another --initial-cluster-token")
	case a.Members.Member(c.ID) != nil:
		return ErrAdmitted
	case !overlap(c.ListedURLs(), a.Leader.PeerURLs()) && !slices.ContainsFunc(a.Members.Members,
		func(m proto.Member) bool { return overlap(c.ListedURLs(), m.PeerURLs) }):
		return errors.New("the --initial-cluster of the request lists no member of this cluster")
	}
	return nil
}

// URLs returns the peer URLs at which the leader must ask before it decides. They are the URLs of the candidate and of
// all members other than the leader.
func (a *Admission) URLs() []string {
	urls := slices.Clone(a.Candidate.PeerURLs())
	for _, m := range a.Members.Members {
		if m.ID != a.Leader.ID {
			urls = append(urls, m.PeerURLs...)
		}
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

// Next returns the next membership change that the leader must make to admit the candidate, the member without data
// that asks to join. If the candidate replaces an old member at the same peer URL, the change removes that member.
// Otherwise the change adds the candidate. An error means that the leader must make no change now.
func (a *Admission) Next() (Change, error) {
	c := &a.Candidate
	old, err := a.predecessor()
	if err != nil {
		return Change{}, err
	}
	a.Replies = genuine(a.Replies, nil)
	switch r := replyAt(a.Replies, c.PeerURLs()); {
	case r.Response == nil:
		return Change{}, fmt.Errorf("the leader cannot reach this member: %w", r.Err)
	case r.Response.ID != c.ID:
		return Change{}, fmt.Errorf("the leader reaches another process at %s", r.URL)
	}
	next := slices.DeleteFunc(slices.Clone(a.Members.Members), func(m proto.Member) bool {
		return old != nil && m.ID == old.ID
	})
	learner, err := a.joinsAsLearner(next, old != nil)
	if err != nil {
		return Change{}, err
	}
	added := proto.Member{ID: c.ID, PeerURLs: c.PeerURLs(), IsLearner: learner}
	err = a.checkLists(func(list *Identity) bool {
		if !c.StaysLearner && !overlap(list.ListedURLs(), added.PeerURLs) {
			// The joining member will be a voter that the --initial-cluster of list does not name. The listed voters must remain
			// a strict majority, and not just half, so that one of them can still be replaced.
			inside, outside := a.split(list, append(next, added))
			return inside > outside
		}
		return !a.outsidersRule(list, next) || a.outsidersRule(list, a.Members.Members)
	})
	if old != nil {
		return Change{raftactor.RemoveMember, *old}, err
	}
	return Change{raftactor.AddMember, added}, err
}

// predecessor returns the member whose peer URL the candidate (the joining member) has taken over, or nil. It returns a
// DuplicateError if a member with the candidate's name or peer URL is known to be running.
//
// If a member has the candidate's name but another peer URL, predecessor returns an error instead. That member may
// still be running at its own URL, even if it does not respond at the moment.
func (a *Admission) predecessor() (old *proto.Member, err error) {
	c := &a.Candidate
	for i := range a.Members.Members {
		m := &a.Members.Members[i]
		if m.Name != c.Name && !overlap(m.PeerURLs, c.PeerURLs()) {
			continue
		}
		for _, r := range a.Replies {
			if r.Response != nil && r.Response.ID == m.ID && !r.Response.empty() {
				return nil, DuplicateError(stillRuns(m.Name, m.ID, r.URL))
			}
		}
		switch r := replyAt(a.Replies, m.PeerURLs); {
		case m.ID == a.Leader.ID:
			return nil, DuplicateError(stillRuns(m.Name, m.ID, m.PeerURLs[0]))
		case !overlap(m.PeerURLs, c.PeerURLs()):
			return nil, fmt.Errorf("member %s (%s) has another peer URL, %s, and may still run there; if it is gone for "+
				"good, run `troupectl member remove %s`", m.Name, m.ID, m.PeerURLs[0], m.ID)
		case r.Response != nil && r.Response.ID == c.ID:
			old = m
		}
	}
	return old, nil
}

// joinsAsLearner decides whether the candidate, the member without data that asks to join, joins as a learner or as a
// voter. It returns an error if the candidate must wait. removal is true if the next change only removes the
// candidate's predecessor, which is the old member at the same peer URL.
//
// Candidates join one at a time, so a candidate waits while another learner responds and is still to be promoted. The
// removal of a predecessor does not wait, because the promotion of that learner may be refused while a dead voter is in
// the cluster.
//
// A dead learner, or one with --learner-role standby or read-only, can occupy the last slot of --max-learners for ever.
// The leader may remove neither, because an unresponsive learner may only be rebooting. The candidate then joins
// directly as a voter, provided that the running voters are a quorum without it, and that its role is not to stay a
// learner.
func (a *Admission) joinsAsLearner(members []proto.Member, removal bool) (bool, error) {
	var learners []string
	voters, running := 1, 0
	for _, m := range members {
		switch response := a.responseOf(&m); {
		case !m.IsLearner:
			voters++
			if m.ID == a.Leader.ID || response != nil && response.Stage == Running {
				running++
			}
		case response == nil || response.StaysLearner:
			learners = append(learners, fmt.Sprintf("%s at %s", m.ID, strings.Join(m.PeerURLs, ",")))
		case removal:
			return true, nil
		default:
			return false, fmt.Errorf("%s joins first", response.Name)
		}
	}
	free := len(learners) < a.LearnersMax
	if !free && (a.Candidate.StaysLearner || running <= voters/2) {
		return false, fmt.Errorf("--max-learners=%d is used up by %s; raise the flag on all members", a.LearnersMax,
			strings.Join(learners, " and "))
	}
	return free, nil
}

// responseOf returns the response of the member m. It returns nil if nobody has responded at m's peer URLs, or if a
// process with another ID has.
func (a *Admission) responseOf(m *proto.Member) *Response {
	if r := replyAt(a.Replies, m.PeerURLs); r.Response != nil && r.Response.ID == m.ID {
		return r.Response
	}
	return nil
}

// checkLists calls safe for each --initial-cluster list whose members could bootstrap a new cluster together if they
// all lost their data. It returns an error if safe returns false for any such list.
//
// Every quorum contains a member of each such list. So checkLists requires responses from a quorum, and can then be
// sure that it has seen all the lists.
func (a *Admission) checkLists(safe func(list *Identity) bool) error {
	known := []*Identity{&a.Leader}
	for _, r := range a.Replies {
		if r.Response != nil {
			known = append(known, &r.Response.Identity)
		}
	}
	if err := a.checkHeard(); err != nil {
		return err
	}
	for _, list := range known {
		divided := slices.ContainsFunc(known, func(other *Identity) bool {
			return overlap(list.ListedURLs(), other.PeerURLs()) && !other.agrees(list)
		})
		if !divided && !safe(list) {
			names := strings.Join(list.names(), ", ")
			return fmt.Errorf("the --initial-cluster of %s lists only %s, who would found a second cluster after losing "+
				"their data and must therefore stay a majority; restart one of them with a list of all members", list.Name,
				names)
		}
	}
	return nil
}

// checkHeard returns an error unless a quorum of the voters has replied. A member that runs without
// --initial-cluster-state=auto counts as having replied, because it never bootstraps a cluster by the rules of this
// package.
func (a *Admission) checkHeard() error {
	voters, heard := 0, 0
	for _, m := range a.Members.Members {
		r := replyAt(a.Replies, m.PeerURLs)
		if m.IsLearner {
			continue
		}
		voters++
		if m.ID == a.Leader.ID || r.Response != nil || errors.Is(r.Err, ErrNotAuto) {
			heard++
		}
	}
	if heard <= voters/2 {
		return fmt.Errorf("only %d of %d voters have answered the leader", heard, voters)
	}
	return nil
}

// split divides members by the --initial-cluster of list. inside is the number of voters that are listed there. outside
// is the number of unlisted members that are voters, or that are learners which may be promoted.
func (a *Admission) split(list *Identity, members []proto.Member) (inside, outside int) {
	for _, m := range members {
		switch listed, response := overlap(list.ListedURLs(), m.PeerURLs), a.responseOf(&m); {
		case listed && !m.IsLearner:
			inside++
		case !listed && (!m.IsLearner || response == nil || !response.StaysLearner):
			outside++
		}
	}
	return inside, outside
}

// outsidersRule reports whether the members that are not in the --initial-cluster of list would be a quorum by
// themselves.
func (a *Admission) outsidersRule(list *Identity, members []proto.Member) bool {
	inside, outside := a.split(list, members)
	return outside > inside
}
