package raftcore

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// logOnlyMessage takes the lines machine-lost and skipped INDEX.
func (s *coreScript) logOnlyMessage(t *testing.T, words []string) bool {
	t.Helper()
	switch words[0] {
	case "machine-lost":
		s.core.Handle(&MachineLost{})
	case "skipped":
		s.core.Handle(&Skipped{proto.Index(number(t, words[1]))})
	default:
		return false
	}
	return true
}

// addLogOnlyArguments completes a received message with hint=INDEX or machineless.
func addLogOnlyArguments(m *raftpb.Message, args map[string]string, arg func(string) uint64) {
	if _, has := args["hint"]; has {
		m.RejectHint = new(arg("hint"))
	}
	if _, has := args["machineless"]; has {
		placement.Note{Kind: placement.LogOnly}.Attach(m)
	}
}

func (s *coreScript) printLogOnlyEffect(e Effect) {
	switch e := e.(type) {
	case NoteLogOnly:
		if e.Stranded {
			fmt.Fprintf(&s.out, "note %v is stranded\n", e.Member)
		} else {
			fmt.Fprintf(&s.out, "note hand-over to %v\n", e.Member)
		}
	case FailStop:
		fmt.Fprintf(&s.out, "expel: %.110s\n", e.Err)
	default:
		s.printFailoverEffect(e)
	}
}

func TestLogOnly_SaysSoAndNotThatItsDiskIsFull(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 1, 1, 1, 1, 0, 70, false)
	s.core.cfg.Placement.TickInterval = 100 * time.Millisecond
	s.core.cfg.DatabaseFull = func() bool { return true } // as it was when the database was lost
	s.turn(t, "machine-lost")
	s.message(t, "recv MsgHeartbeat from=2 term=1 commit=1")
	for _, e := range s.core.Advance() {
		if sent, ok := e.(SendPeers); ok {
			m := sent.Messages[0]
			if note := placement.NoteOf(m); note.Kind != placement.LogOnly || note.Ready || m.GetReject() {
				t.Errorf("it answers %v with the note %+v", m, note)
			}
			return
		}
	}
	t.Error("it does not answer a heartbeat")
}
