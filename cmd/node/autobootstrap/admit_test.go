package autobootstrap

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"troupe/proto"
	"troupe/raftactor"
)

// listing is the identity of machine n, which lists the first machines. Machine n has the URL "un".
func listing(n int, id proto.MemberID, listed int) Identity {
	i := Identity{ID: id, Name: fmt.Sprint("m", n), Listed: map[string][]string{}}
	for m := 1; m <= listed; m++ {
		i.Listed[fmt.Sprint("m", m)] = []string{fmt.Sprint("u", m)}
	}
	return i
}

// admission is a request of a machine to the leader m1. Each character of members describes a machine: a voter, a
// learner, a read-only learner, a silent voter, a dead learner, or none. The first three list only themselves.
func admission(members string, candidate int) *Admission {
	identity := func(n int, id proto.MemberID) Identity {
		if n <= 3 {
			return listing(n, id, 3)
		}
		return listing(n, id, 6)
	}
	a := &Admission{Leader: identity(1, 1), Candidate: identity(candidate, 99), Members: &proto.Membership{},
		LearnersMax: 1}
	a.Replies = []Reply{{URL: a.Candidate.PeerURLs()[0], Response: &Response{Identity: a.Candidate, Stage: Empty}}}
	for i, kind := range members {
		response := &Response{Identity: identity(i+1, proto.MemberID(i+1)), Stage: Running}
		response.StaysLearner = kind == 'r'
		if kind != '-' {
			a.Members.Members = append(a.Members.Members, proto.Member{ID: response.ID, Name: response.Name,
				PeerURLs: response.PeerURLs(), IsLearner: strings.ContainsRune("lrd", kind)})
		}
		if i > 0 && i+1 != candidate && strings.ContainsRune("vlr", kind) {
			a.Replies = append(a.Replies, Reply{URL: response.PeerURLs()[0], Response: response})
		}
	}
	return a
}

func outcome(a *Admission) string {
	change, err := a.Next()
	switch {
	case err != nil:
		return err.Error()
	case change.Verb == raftactor.RemoveMember:
		return fmt.Sprint("remove ", change.Member.ID)
	}
	return fmt.Sprintf("add learner: %t", change.Member.IsLearner)
}

func TestAdmission_Next(t *testing.T) {
	for _, c := range []struct {
		members   string
		candidate int
		want      string
	}{
		{"vvv", 2, "remove 2"},
		{"v-v", 2, "add learner: true"},
		{"vvvv", 5, "add learner: true"},
		{"vvvvv", 6, "must therefore stay a majority"},
		{"vvvvv", 2, "remove 2"},
		{"v-vvv", 3, "must therefore stay a majority"},
		{"v-vvl", 3, "must therefore stay a majority"},
		{"vlvvl", 3, "must therefore stay a majority"},
		{"vvvl", 5, "m4 joins first"},
		{"vvvl", 2, "remove 2"},
		{"vvvr", 2, "remove 2"},
		{"v-vr", 2, "add learner: false"},
		{"vvvd", 5, "add learner: false"},
		{"vvsd", 5, "--max-learners=1 is used up by 4 at u4"},
		{"vss", 4, "only 1 of 3 voters have answered"},
		{"vvv", 1, "member m1 (1) is running at u1"},
	} {
		if got := outcome(admission(c.members, c.candidate)); !strings.Contains(got, c.want) {
			t.Errorf("m%d asks %s: got %q, want %q", c.candidate, c.members, got, c.want)
		}
	}
}

func TestAdmission_OneLongerListAllowsAnyGrowth(t *testing.T) {
	a := admission("vvvvv", 6)
	a.Leader = listing(1, 1, 6)
	if got := outcome(a); got != "add learner: true" {
		t.Error(got)
	}
}

func TestAdmission_OnlyATakenURLProvesThatAMemberIsGone(t *testing.T) {
	a := admission("vvv", 2)
	a.Replies[0] = Reply{URL: "u2", Err: errors.New("no answer")}
	if got := outcome(a); !strings.Contains(got, "cannot reach this member") {
		t.Errorf("silence at its URL: %s", got)
	}
	a = admission("vsv", 4)
	a.Candidate.Name, a.Candidate.Listed["m2"] = "m2", []string{"u4"}
	if got := outcome(a); !strings.Contains(got, "troupectl member remove 2") {
		t.Errorf("its name at another URL: %s", got)
	}
}

func TestAdmission_ARequestForAnotherClusterIsRefused(t *testing.T) {
	a := admission("vvv", 4)
	a.Candidate.Listed = map[string][]string{"m4": {"u4"}, "m5": {"u5"}}
	if err := a.Check(); err == nil || !strings.Contains(err.Error(), "lists no member of this cluster") {
		t.Error(err)
	}
}

func TestAdmission_AStandbyNeverJoinsAsAVoter(t *testing.T) {
	a := admission("vvvr", 5)
	a.Candidate.StaysLearner = true
	if got := outcome(a); !strings.Contains(got, "is used up") {
		t.Error(got)
	}
}
