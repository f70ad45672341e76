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

var actions = map[string]Action{"serve": ActionServe, "refuse": ActionRefuse, "wait": ActionWait,
	"withhold": ActionWithhold, "ask-archive": ActionAskBackup, "search": ActionSearch, "repair": ActionRepair,
	"replace": ActionReplace}

// runOpening has the commands of a start and of findings. "decide" ends a look with a verdict, whose reason is the
// input. Damaged files are those of member 1 of cluster 7, and m1 draws the ID 11.
func (s *script) runOpening(t *testing.T, d *datadriven.TestData) {
	switch d.Cmd {
	case "open":
		*s = script{timers: map[timer]time.Duration{}, core: &core{running: map[Task]bool{},
			cfg: &Config{Election: time.Second}, opening: opening{active: true}}}
		s.tell(due{timer{taskTimer, tryOpen}})
	case "decide":
		decision := Decision{Action: actions[d.CmdArgs[0].Key], BackupTimeout: 2 * time.Second,
			AutoBootstrap: &AutoBootstrap{Self: identity("m1", 11)}}
		if d.Input != "" {
			decision.Reason = errors.New(d.Input)
		}
		if v := decision.Action; v == ActionRepair || v == ActionReplace {
			decision.AutoBootstrap.Damaged = &autobootstrap.Origin{Cluster: 7, Member: 1, Asked: v == ActionReplace}
		}
		s.end(t, d, ended{task: tryOpen, decision: decision})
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
	if r.learnt.BackupAsked {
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
