package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor"
)

// quorumProbeWait is how long /debug/actors waits for the cluster to confirm its quorum.
const quorumProbeWait = 500 * time.Millisecond

// The values of healthView.Quorum.
const (
	quorumOK          = "ok"
	quorumNoLeader    = "no leader"
	quorumUnconfirmed = "unconfirmed"
)

// healthView is the first line of /debug/actors: whether the member can serve reads and writes, and why not.
type healthView struct {
	Healthy bool `json:"healthy"`
	// Summary is the other fields as one line of text.
	Summary  string   `json:"summary"`
	Problems []string `json:"problems"`
	// Alarms are the types of alarm that any member has raised.
	Alarms []string `json:"alarms"`
	Quorum string   `json:"quorum"`
	Voters int64    `json:"voters"`
	DBSize int64    `json:"db_size"`
	// Quota is negative if there is none.
	Quota int64 `json:"quota"`
}

func (s *Server) healthView() healthView {
	h := healthView{Problems: []string{}, Alarms: []string{}, Quorum: s.probeQuorum(), Quota: s.cfg.quotaBytes()}
	state := s.cfg.Store.State()
	h.DBSize = state.Sizes.Total
	for _, a := range state.Alarms {
		if name := a.Alarm.String(); !slices.Contains(h.Alarms, name) {
			h.Alarms = append(h.Alarms, name)
		}
	}
	for _, m := range membersOf(state.Membership) {
		if !m.IsLearner {
			h.Voters++
		}
	}
	problem := func(present bool, text string) {
		if present {
			h.Problems = append(h.Problems, text)
		}
	}
	problem(!s.isReady.Load(), "starting")
	problem(s.stopping.Load(), "stopping")
	problem(len(h.Alarms) > 0, "puts are refused")
	problem(h.Quota >= 0 && state.Sizes.Projected+int64(storeactor.PutCost(&pb.PutRequest{})) >= h.Quota, "quota reached")
	problem(s.spaceIsShort(), "disk full")
	problem(s.cfg.Raft.Status().DiskStalledTicks > 0, "disk stalled")
	problem(h.Quorum != quorumOK, "no answer from a quorum")
	problem(state.AuthEnabled && s.cfg.Auth == nil, "authentication is enabled but not supported")
	h.Healthy = len(h.Problems) == 0
	h.Summary = h.line()
	return h
}

// probeQuorum asks for a read index, which a majority must confirm. Knowing a leader is not enough: a learner never
// campaigns, so it remembers a leader that is long gone.
func (s *Server) probeQuorum() string {
	if s.cfg.Raft.Status().Leader == 0 {
		return quorumNoLeader
	}
	ctx, cancel := context.WithTimeout(context.Background(), quorumProbeWait)
	defer cancel()
	if _, err := s.cfg.Raft.ReadIndex(ctx); err != nil {
		return quorumUnconfirmed
	}
	return quorumOK
}

func (h *healthView) line() string {
	health, alarms, quorum, quota := "healthy", "none", h.Quorum, ", no quota"
	if !h.Healthy {
		health = "unhealthy: " + strings.Join(h.Problems, ", ")
	}
	if len(h.Alarms) > 0 {
		alarms = strings.Join(h.Alarms, ", ")
	}
	if h.Voters > 0 {
		quorum += fmt.Sprintf(" (needs %d of %d voters)", h.Voters/2+1, h.Voters)
	}
	if h.Quota > 0 {
		quota = fmt.Sprintf(" of %s quota (%d%%)", spellBytes(h.Quota), 100*h.DBSize/h.Quota)
	}
	return fmt.Sprintf("%s | alarms: %s | quorum: %s | database: %s%s", health, alarms, quorum,
		spellBytes(h.DBSize), quota)
}
