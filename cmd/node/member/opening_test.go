package member

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"troupe/cmd/node/autobootstrap"
	"troupe/proto"
)

var verdicts = map[string]Verdict{"serve": VerdictServe, "refuse": VerdictRefuse, "wait": VerdictWait,
	"withhold": VerdictWithhold, "ask-archive": VerdictAskArchive, "search": VerdictSearch, "repair": VerdictRepair,
	"replace": VerdictReplace}

// runOpening has the commands of a start and of findings. "decide" ends a look with a verdict, whose reason is the
// input. Damaged files are those of member 1 of cluster 7, and m1 draws the ID 11.
func (s *script) runOpening(t *testing.T, d *datadriven.TestData) {
	switch d.Cmd {
	case "open":
		*s = script{timers: map[timer]time.Duration{}, core: &core{running: map[Task]bool{},
			cfg: &Config{Election: time.Second}, opening: opening{active: true}}}
		s.tell(due{timer{taskTimer, look}})
	case "decide":
		decision := Decision{Verdict: verdicts[d.CmdArgs[0].Key], Patience: 2 * time.Second,
			Formation: &Formation{Self: identity("m1", 11)}}
		if d.Input != "" {
			decision.Reason = errors.New(d.Input)
		}
		if v := decision.Verdict; v == VerdictRepair || v == VerdictReplace {
			decision.Formation.Damaged = &autobootstrap.Origin{Cluster: 7, Member: 1, Asked: v == VerdictReplace}
		}
		s.end(t, d, ended{task: look, decision: decision})
	case "archive-answers":
		s.tell(archiveAnswered{})
	case "report":
		s.tell(reported{Kind: proto.FindingKind(d.CmdArgs[0].Key), Reason: "found"})
	}
}

func (s *script) describeOpening(r run) string {
	if r.task == keep {
		s.keeping = r.finding
		return "run keep " + string(r.finding.Kind)
	}
	words := []string{"run look"}
	if r.learnt.ArchiveAsked {
		words = append(words, "archive asked")
	}
	if r.learnt.Leader {
		words = append(words, "leader known")
	}
	if plan := r.learnt.Plan; plan != nil {
		words = append(words, fmt.Sprint("admitted as ", plan.Member))
	}
	return strings.Join(words, ", ")
}
