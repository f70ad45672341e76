package raftcore

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
)

// failoverMessage handles these lines of a turn, and reports whether it was one:
//
//	undelivered NAME term=N    the transport returns the proposal with that mark
//	abandon NAME               its caller leaves
//	silence N                  N single ticks, in which raft's random timer does not fire
//	down ID                    the transport reports that member's process gone
//	campaign-turn N            the timer of a failover
//
// A recv may say announces or transfer, and carries=NAME or rewrites=NAME for one entry with that proposal's bytes or
// only its ID.
func (s *coreScript) failoverMessage(t *testing.T, words []string, arg func(string) uint64) bool {
	t.Helper()
	switch words[0] {
	case "undelivered":
		s.core.Handle(&Undelivered{Receive{&raftpb.Message{Type: raftpb.MsgProp.Enum(), Term: new(arg("term")),
			Entries: []*raftpb.Entry{s.entryOf(words[1])}}}})
	case "abandon":
		s.pending(words[1]).Caller = goneCaller{}
	case "silence":
		s.silence(int(number(t, words[1])))
	case "down":
		s.core.Handle(&PeerDown{proto.MemberID(number(t, words[1]))})
	case "campaign-turn":
		s.core.Handle(&CampaignTurn{int(number(t, words[1]))})
	default:
		return false
	}
	return true
}

func (s *coreScript) pending(name string) *Propose {
	order := s.core.proposals.order
	return order[slices.IndexFunc(order, func(m *Propose) bool { return m != nil && s.names[m.ID] == name })]
}

// addRepeatArguments completes a received message.
func (s *coreScript) addRepeatArguments(m *raftpb.Message, args map[string]string) {
	if _, transfer := args["transfer"]; transfer {
		m.Context = []byte(transferContext)
	}
	if _, announces := args["announces"]; announces {
		announce(m)
	}
	if name := args["carries"]; name != "" {
		m.Entries[0].Data = s.pending(name).data
	}
	if name := args["rewrites"]; name != "" {
		m.Entries[0].Data = fixture.EncodedPut(s.pending(name).ID, name, 1)
	}
}

func (s *coreScript) printFailoverEffect(e Effect) {
	switch e := e.(type) {
	case ArmCampaign:
		fmt.Fprintf(&s.out, "campaign turn %d after %d tenths of a tick\n", e.Turn, e.Delay)
	case NoteElectionBackoff:
		s.out.WriteString("note patience\n")
	case NoteFailover:
		fmt.Fprintf(&s.out, "note leader %v is down\n", e.Leader)
	default:
		fmt.Fprintf(&s.out, "unknown effect %T\n", e)
	}
}

// libraryNode is member 1 of three as etcd would run it after a restart in term 5.
func libraryNode(t *testing.T) *raft.RawNode {
	t.Helper()
	log := raft.NewMemoryStorage()
	if err := log.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(1)),
		Term: new(uint64(5)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}}); err != nil {
		t.Fatal(err)
	}
	if err := log.SetHardState(&raftpb.HardState{Term: new(uint64(5)), Commit: new(uint64(1))}); err != nil {
		t.Fatal(err)
	}
	node, err := raft.NewRawNode(&raft.Config{ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: log, Applied: 1,
		MaxInflightMsgs: 8, MaxSizePerMsg: 1 << 10, CheckQuorum: true, Logger: quietLogger{}})
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// stepLibrary gives the node a message of member 3, and returns the entries and messages that follow.
func stepLibrary(node *raft.RawNode, m *raftpb.Message) raft.Ready {
	m.From, m.To = new(uint64(3)), new(uint64(1))
	_ = node.Step(m) // a dropped proposal is an error
	ready := node.Ready()
	node.Advance(ready)
	return ready
}

// The leader of term 5 has restarted as etcd when a proposal for that term arrives.
func TestLibrary_NeitherAppendsNorRelaysAMarkedProposalAfterARestart(t *testing.T) {
	six := new(uint64(6))
	for role, before := range map[string][]*raftpb.Message{
		"without a leader": nil,
		"follower":         {{Type: raftpb.MsgHeartbeat.Enum(), Term: six}},
		"leader": {{Type: raftpb.MsgTimeoutNow.Enum(), Term: new(uint64(5))},
			{Type: raftpb.MsgVoteResp.Enum(), Term: six}},
	} {
		for _, mark := range []uint64{0, 5} {
			node := libraryNode(t)
			for _, m := range before {
				stepLibrary(node, m)
			}
			ready := stepLibrary(node, &raftpb.Message{Type: raftpb.MsgProp.Enum(), Term: &mark,
				Entries: []*raftpb.Entry{{Data: []byte("write")}}})
			if taken, want := len(ready.Entries)+len(ready.Messages) > 0, mark == 0 && before != nil; taken != want {
				t.Errorf("%s, mark %d: appends %v and sends %v", role, mark, ready.Entries, ready.Messages)
			}
		}
	}
}

func TestLibrary_IgnoresTheAnnouncement(t *testing.T) {
	for _, kind := range []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgHeartbeat} {
		var responses [2]string
		for i := range responses {
			m := &raftpb.Message{Type: &kind, Term: new(uint64(6)), Index: new(uint64(1)), LogTerm: new(uint64(5))}
			if i == 1 {
				announce(m)
			}
			responses[i] = fmt.Sprint(stepLibrary(libraryNode(t), m).Messages)
		}
		if responses[0] != responses[1] || responses[0] == "[]" {
			t.Errorf("%v is answered with %s, and with the announcement %s", kind, responses[0], responses[1])
		}
	}
}

// goneCaller has left.
type goneCaller struct{}

func (goneCaller) Err() error { return context.Canceled }

// entryOf returns the entry of a pending proposal.
func (s *coreScript) entryOf(name string) *raftpb.Entry {
	m := s.pending(name)
	if m.change != nil {
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: m.data}
	}
	return &raftpb.Entry{Data: m.data}
}

// silence lets ticks pass for the failover alone, so that a transcript does not depend on raft's random timer.
func (s *coreScript) silence(ticks int) {
	for range ticks {
		s.core.now++
		s.core.countSilence()
		s.core.ageElectionBackoff()
	}
}
