package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"troupe/proto"
	"troupe/raftactor"
)

var (
	taskNames = []string{"check-data", "publish", "settle-version", "prepare", "poll-versions", "hand-over", "withdraw",
		"check-replaceable", "go-away", "close-clients", "confirm", "look", "ask-archive", "keep", "query", "enroll",
		"find-backup", "accept", "restore", "admit", "permanent-duty", "leader-duty"}
	noteNames = []string{"unpublished", "alone", "quorum lost", "quorum regained", "slow apply", "disk full", "caught up",
		"removed", "stopping", "cut off", "waiting", "learning", "detached", "damaged", "repairing", "not stored"}
	timerNames = []string{"tick", "task", "grace", "relay"}
	errorNames = map[string]error{"timeout": raftactor.ErrTimeout, "invalid": raftactor.ErrInvalidRequest,
		"overload": raftactor.ErrTooManyRequests, "removed": raftactor.ErrRemovedFromCluster, "broken": errors.New("broken")}
)

// TestCore_Transcripts runs testdata/*.txt on member 1, with an election timeout of 1 s and a request timeout of 3 s.
// "wait" fires the timers that come due. Each command prints the effects, except timers.
func TestCore_Transcripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &script{}
		datadriven.RunTest(t, path, s.run)
	})
}

type script struct {
	core   *core
	now    time.Duration
	facts  Facts
	timers map[timer]time.Duration
	out    strings.Builder
	// keeping is the finding of the last run of keep.
	keeping proto.Finding
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	s.out.Reset()
	var failure string
	d.MaybeScanArgs(t, "error", &failure)
	switch d.Cmd {
	case "new", "ready":
		*s = script{timers: map[timer]time.Duration{}, core: &core{running: map[Task]bool{}, cfg: &Config{
			Heartbeat: 100 * time.Millisecond, Election: time.Second, RequestTimeout: 3 * time.Second, Version: "3.7.3",
			HideLearner: d.HasArg("hide-learner")}}}
		if d.HasArg("duties") {
			s.core.cfg.PeriodicJobs = []PeriodicJob{{Always: true, Every: 400 * time.Millisecond},
				{Every: 600 * time.Millisecond}}
		}
		s.facts = Facts{Raft: &proto.RaftStatus{Member: 1},
			Members: &proto.Membership{ClusterVersion: "3.7.0", Members: []proto.Member{{ID: 1}, {ID: 2}}}}
		if d.HasArg("auto") {
			s.core.cfg.AutoBootstrap = &AutoBootstrap{Self: identity("m1", 1), Cluster: 7}
		}
		s.observe(t, d)
		if d.Cmd == "ready" {
			s.tell(begin{})
			for task := range PollVersions {
				s.tell(ended{task: task})
			}
			s.out.Reset()
		}
	case "facts":
		s.observe(t, d)
	case "begin":
		s.tell(begin{})
	case "signal":
		s.tell(leave{signal: context.Canceled})
	case "fail":
		s.tell(leave{cause: errorNames[failure], atOnce: d.HasArg("at-once")})
	case "detach":
		s.tell(detach{errorNames[failure]})
	case "end":
		m := ended{task: Task(slices.Index(taskNames, d.CmdArgs[0].Key)), err: errorNames[failure], finding: s.keeping}
		d.MaybeScanArgs(t, "index", (*uint64)(&m.index))
		d.MaybeScanArgs(t, "peer-applied", (*uint64)(&m.peerApplied))
		if !s.core.running[m.task] {
			d.Fatalf(t, "that task does not run")
		}
		s.tell(m)
	case "wait":
		var ms int
		d.ScanArgs(t, "ms", &ms)
		s.wait(s.now + time.Duration(ms)*time.Millisecond)
	case "open", "decide", "archive-answers", "report":
		s.runOpening(t, d)
	default:
		s.runAutoBootstrap(t, d)
	}
	return s.out.String()
}

func (s *script) observe(t *testing.T, d *datadriven.TestData) {
	raft, members := *s.facts.Raft, *s.facts.Members
	d.MaybeScanArgs(t, "leader", (*uint64)(&raft.Leader))
	d.MaybeScanArgs(t, "term", (*uint64)(&raft.Term))
	d.MaybeScanArgs(t, "leader-term", (*uint64)(&raft.LeaderTerm))
	d.MaybeScanArgs(t, "applied", (*uint64)(&s.facts.Applied))
	d.MaybeScanArgs(t, "learner", &raft.Learner)
	d.MaybeScanArgs(t, "log-full", &raft.LogFull)
	d.MaybeScanArgs(t, "may-serve-alone", &s.facts.MayServeAlone)
	if d.HasArg("sole") {
		members.Members = members.Members[:1]
	}
	if d.HasArg("no-version") {
		members.ClusterVersion = ""
	}
	if d.MaybeScanArgs(t, "version", &members.ClusterVersion) || d.MaybeScanArgs(t, "target", &members.DowngradeTarget) ||
		d.HasArg("sole") || d.HasArg("no-version") {
		s.facts.Members = &members
	}
	s.facts.Raft = &raft
	s.tell(observed{s.facts})
}

func (s *script) wait(until time.Duration) {
	for {
		next, at := timer{}, until+1
		for t, due := range s.timers {
			if due < at || due == at && (t.kind < next.kind || t.kind == next.kind && t.task < next.task) {
				next, at = t, due
			}
		}
		if s.now = min(at, until); at > until {
			return
		}
		delete(s.timers, next)
		s.tell(due{next})
	}
}

func (s *script) tell(m message) {
	for _, e := range s.core.handle(s.now, m) {
		if a, ok := e.(arm); ok {
			s.timers[a.timer] = s.now + a.after
			continue
		}
		if d, ok := m.(due); ok {
			fmt.Fprintf(&s.out, "[%s timer, %v] ", timerNames[d.kind], s.now)
		}
		fmt.Fprintln(&s.out, s.describe(e))
	}
}

func (s *script) describe(e effect) string {
	switch e := e.(type) {
	case entered:
		if e.State == Stopped {
			return fmt.Sprintf("state: stopped, failure: %v", s.core.stop.cause)
		}
		return "state: " + e.String()
	case respond, explain, planned, admitted:
		return describeAutoBootstrap(e)
	case count:
		return "count " + string(e.Kind)
	case run:
		if e.task == tryOpen || e.task == keep {
			return s.describeOpening(e)
		}
		if e.urls != nil {
			return fmt.Sprintf("run %s: %s as %v at %v", taskNames[e.task], e.question.Purpose, e.question.From.ID, e.urls)
		}
		if e.brief {
			return fmt.Sprintf("run %s briefly, within %v", taskNames[e.task], e.limit)
		}
		return strings.NewReplacer(" within 0s", "", " asking about 0", "").
			Replace(fmt.Sprintf("run %s within %v asking about %d", taskNames[e.task], e.limit, e.overdue))
	case cancel:
		return "cancel " + taskNames[e.task]
	case publish:
		set := slices.DeleteFunc(strings.Fields(strings.Trim(fmt.Sprintf("%+v", e.Readiness), "{}")),
			func(field string) bool { return strings.HasSuffix(field, ":false") })
		return "publish [" + strings.ReplaceAll(strings.Join(set, " "), ":true", "") + "]"
	case shed:
		return "shed"
	default:
		return "log: " + noteNames[e.(note).kind]
	}
}
