package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/proto"
	"troupe/proto/bytesize"
)

// quorumTimeout is how long Quorum waits for a majority to respond. On a follower, the check takes two round trips.
const quorumTimeout = 2 * time.Second

const (
	// QuorumOK is the result of Quorum when a majority has responded.
	QuorumOK = "ok"
	// quorumUnknown is the result of Quorum when this member's disk is stalled. The member then rejects the read index
	// request itself, whatever the state of the other members.
	quorumUnknown = "unknown"
)

// Quorum checks whether the cluster has a quorum, by requesting a read index, which a majority must confirm. It would
// not be enough that this member has a leader: a learner never campaigns, so it keeps the ID of a leader that is long
// gone.
func Quorum(m Member) string {
	result := askQuorum(m)
	if result != QuorumOK && m.State().Raft.DiskStalledTicks > 0 {
		return quorumUnknown
	}
	return result
}

func askQuorum(m Member) string {
	if m.State().Raft.Leader == 0 {
		return "no leader"
	}
	ctx, cancel := context.WithTimeout(context.Background(), quorumTimeout)
	defer cancel()
	if _, err := m.ReadIndex(ctx); err != nil {
		return "unconfirmed"
	}
	return QuorumOK
}

// Summary describes whether a member can serve reads and writes and, if it cannot, why.
type Summary struct {
	Healthy bool `json:"healthy"`
	// Summary is the other fields as one line of text.
	Summary  string   `json:"summary"`
	Problems []string `json:"problems"`
	// Alarms are the types of alarm that any member has raised.
	Alarms []string `json:"alarms"`
	Quorum string   `json:"quorum"`
	Voters int64    `json:"voters"`
	DBSize int64    `json:"db_size"`
	// Quota is the backend quota in bytes, and negative if there is none.
	Quota int64 `json:"quota"`
}

// Summarize checks the quorum and describes the member.
func Summarize(m Member) Summary {
	quorum, s := Quorum(m), m.State()
	h := Summary{Alarms: []string{}, Quorum: quorum, DBSize: s.DBSize, Quota: s.Quota}
	for _, a := range s.Alarms {
		if name := a.Alarm.String(); !slices.Contains(h.Alarms, name) {
			h.Alarms = append(h.Alarms, name)
		}
	}
	for _, member := range cmp.Or(s.Membership, new(proto.Membership)).Members {
		if !member.IsLearner {
			h.Voters++
		}
	}
	h.Problems = slices.DeleteFunc([]string{
		when(!s.Ready, "starting"),
		when(s.Stopping, "stopping"),
		when(len(h.Alarms) > 0, "puts are refused"),
		when(s.QuotaReached, "quota reached"),
		when(s.diskFull(), "disk full"),
		when(s.Raft.DiskStalledTicks > 0, "disk stalled"),
		when(s.Detached, "files no longer at their path"),
		when(s.Damaged, "database unusable"),
		when(s.Behind && !s.Detached && !s.Damaged, "behind the cluster"),
		when(quorum != QuorumOK && quorum != quorumUnknown, "no answer from a quorum"),
	}, func(problem string) bool { return problem == "" })
	h.Healthy = len(h.Problems) == 0

	result := cmp.Or(when(h.Healthy, "healthy"), "unhealthy: "+strings.Join(h.Problems, ", "))
	quorum += when(h.Voters > 0, fmt.Sprintf(" (needs %d of %d voters)", h.Voters/2+1, h.Voters))
	quota := ", no quota"
	if h.Quota > 0 {
		quota = fmt.Sprintf(" of %s quota (%d%%)", bytesize.Format(h.Quota), 100*h.DBSize/h.Quota)
	}
	h.Summary = fmt.Sprintf("%s | alarms: %s | quorum: %s | database: %s%s", result,
		cmp.Or(strings.Join(h.Alarms, ", "), "none"), quorum, bytesize.Format(h.DBSize), quota)
	return h
}
