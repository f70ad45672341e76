package clusterview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/proto"
)

// View is the cluster as one member sees it. All its strings are printable and of bounded length.
type View struct {
	Time      time.Time `json:"time"`
	ClusterID string    `json:"cluster_id"`
	MemberID  string    `json:"member_id"`
	Healthy   bool      `json:"healthy"`
	// Problems lists the cluster's problems, the most serious first.
	Problems        []string `json:"problems"`
	Quorum          bool     `json:"quorum"`
	Voters          int      `json:"voters"`
	VotersReachable int      `json:"voters_reachable"`
	// Members is sorted by name. Omitted counts the members that are left out because of membersMax.
	Members []Member `json:"members"`
	Omitted int      `json:"members_omitted"`
	// Backup is nil unless a member that responded has --backup-url.
	Backup *Backup `json:"continuous_backup"`
	// Placement is nil unless the voters' leader priorities differ, or the leader prefers another voter.
	Placement *Placement `json:"leader_placement"`

	quorum quorumState
}

// Member is one member of a View. A nil field means that the value is unknown.
type Member struct {
	ID string `json:"id"`
	// Name is the member's name, or its ID if the member has not started yet.
	Name      string   `json:"name"`
	PeerURLs  []string `json:"peer_urls"`
	Reachable bool     `json:"reachable"`
	// Error is the reason why some of the member's values are unknown.
	Error string `json:"error"`
	// Role is "leader", "follower" or "learner". It is "voter" for a voter that is not known to lead or to follow.
	Role        string  `json:"role"`
	LearnerRole *string `json:"learner_role"`
	Version     *string `json:"version"`
	// Priority is --leader-priority.
	Priority *int `json:"leader_priority"`

	Term    *proto.Term  `json:"term"`
	Applied *proto.Index `json:"applied_index"`
	// Lag is the number of entries that the leader has committed and this member has not applied.
	Lag         *proto.Index `json:"lag_entries"`
	DBSize      *int64       `json:"db_size"`
	DBSizeInUse *int64       `json:"db_size_in_use"`
	Quota       *int64       `json:"quota"`
	Alarms      []string     `json:"alarms"`
	Links       []Link       `json:"links"`

	// Condition is the reason why the member serves no clients. It is usually empty.
	Condition string `json:"condition"`
	// CatchingUp is true if the member has a Condition or a large lag, and its lag has shrunk since the previous sample.
	CatchingUp bool `json:"catching_up"`
}

// Link is a member's connection to a peer, as the member itself reports it.
type Link struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	State LinkState `json:"state"`
}

// LinkState is up, down or unknown.
type LinkState string

const (
	linkUp      LinkState = "up"
	linkDown    LinkState = "down"
	linkUnknown LinkState = "unknown"
)

// lagMax is the lag above which a member counts as a problem, as in doctor and the console.
const lagMax = 1000

// QuorumLine describes the quorum and its margin.
func (v *View) QuorumLine() string {
	state := map[quorumState]string{
		quorumMissing: "No quorum here", quorumConfirmed: "Quorum confirmed",
		quorumOfOthers: "Quorum confirmed by other members", quorumUnknown: "Quorum unknown here",
	}[v.quorum]
	return fmt.Sprintf("%s: %d of %d voters reachable, %d needed", state, v.VotersReachable, v.Voters, v.Voters/2+1)
}

func (v *View) combine(responses []*response, health Health, earlier *View) {
	slices.SortStableFunc(responses, func(a, b *response) int { return cmp.Compare(a.member.Name, b.member.Name) })
	v.quorum = v.assessQuorum(responses, health)
	v.Quorum = v.quorum == quorumConfirmed || v.quorum == quorumOfOthers
	v.Members = []Member{}
	commit := v.leaderCommit(responses, health)
	for _, a := range responses {
		m := a.describe(health)
		m.Links = a.links(responses)
		if commit != 0 && m.Applied != nil {
			m.Lag = new(commit - min(commit, *m.Applied))
		}
		m.Condition = condition(a.status)
		m.CatchingUp = m.gainsSince(earlier, v.Time)
		if a.reachable && !a.member.IsLearner {
			v.VotersReachable++
		}
		v.Members = append(v.Members, m)
	}
	v.Backup, v.Placement = describeBackup(responses), describePlacement(responses, health)
	v.Problems = v.problems(health)
	v.Healthy = len(v.Problems) == 0
}

func (a *response) describe(health Health) Member {
	s := a.status
	m := Member{ID: a.member.ID.String(), Name: Name(&a.member), PeerURLs: []string{}, Reachable: a.reachable,
		Term: known(s.Term), Applied: known(s.Applied), DBSize: known(s.DBSize), DBSizeInUse: known(s.DBSizeInUse),
		Quota: known(s.Quota), Priority: s.LeaderPriority, Alarms: health.Alarms[a.member.ID]}
	if m.Alarms == nil && health.Quorum {
		m.Alarms = []string{}
	}
	for _, url := range a.member.PeerURLs[:min(len(a.member.PeerURLs), urlsMax)] {
		m.PeerURLs = append(m.PeerURLs, printable(url, textRunesMax))
	}
	if a.err != nil {
		m.Error = printable(a.err.Error(), textRunesMax)
	}
	switch {
	case a.member.IsLearner:
		m.Role, m.LearnerRole = "learner", known(printable(string(s.LearnerRole), nameRunesMax))
	case s.Leads, s.ID == 0 && health.Quorum && health.Leader == a.member.ID:
		m.Role = "leader"
	case s.Follows:
		m.Role = "follower"
	default:
		m.Role = "voter"
	}
	switch {
	case s.Versions.Troupe != "":
		m.Version = new("troupe " + printable(s.Versions.Troupe, nameRunesMax))
	case s.Versions.Server != "":
		m.Version = new("etcd " + printable(s.Versions.Server, nameRunesMax))
	}
	return m
}

func (a *response) links(all []*response) []Link {
	links := []Link{}
	for _, peer := range all {
		if peer == a {
			continue
		}
		link := Link{peer.member.ID.String(), Name(&peer.member), linkUnknown}
		if up, reported := a.status.Links[peer.member.ID]; up {
			link.State = linkUp
		} else if reported {
			link.State = linkDown
		}
		links = append(links, link)
	}
	return links
}

// known returns a pointer to value, or nil (meaning unknown) if value is the zero value.
func known[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// between returns the state of the link between a and b, combined from the reports of both ends. A failed status
// request from the local member also marks the link as down, because the raft transport takes seconds to notice an
// unresponsive peer.
func (v *View) between(a, b *Member) LinkState {
	if a.ID == v.MemberID && !b.Reachable || b.ID == v.MemberID && !a.Reachable {
		return linkDown
	}
	for _, state := range []LinkState{linkDown, linkUp} {
		if slices.Contains(a.Links, Link{b.ID, b.Name, state}) || slices.Contains(b.Links, Link{a.ID, a.Name, state}) {
			return state
		}
	}
	return linkUnknown
}

func (v *View) problems(health Health) []string {
	var unreachable, alarms, others []string
	for i := range v.Members {
		m := &v.Members[i]
		if !m.Reachable {
			unreachable = append(unreachable, m.Name)
			continue
		}
		for _, peer := range v.Members[i+1:] {
			if peer.Reachable && v.between(m, &peer) == linkDown {
				others = append(others, fmt.Sprintf("The link between %s and %s is down", m.Name, peer.Name))
			}
		}
		if problem := m.problem(); problem != "" {
			others = append(others, problem)
		} else if m.ID == v.MemberID && v.quorum == quorumOfOthers {
			others = append(others, m.Name+" gets no answer from the leader")
		}
	}
	for _, raised := range health.Alarms { // includes the alarms of removed members
		for _, alarm := range raised {
			alarms = append(alarms, "Alarm "+alarm+" is raised")
		}
	}
	slices.Sort(alarms)
	problems := []string{}
	switch names := strings.Join(unreachable, ", "); {
	case v.quorum == quorumMissing && names != "":
		problems = append(problems, "No quorum: cut off from "+names)
	case v.quorum == quorumMissing:
		problems = append(problems, "No quorum")
	case names != "":
		problems = append(problems, "Cannot reach "+names)
	}
	return append(append(problems, slices.Compact(alarms)...), others...)
}
