package raftcore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/walactor"
)

// TestCore_Transcripts replays testdata/core: messages in, effects out. See coreScript for the commands.
func TestCore_Transcripts(t *testing.T) {
	datadriven.Walk(t, "testdata/core", func(t *testing.T, path string) {
		s := &coreScript{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.run(t, d) })
	})
}

// coreScript drives a core. An election begins by itself after 10 to 19 ticks; scripts wait for 19, which is one
// election whatever the draw. Commands of one directive make one turn:
//
//	start voters=(1,2) term= commit= applied= last= snapshot= request-ticks=   a core whose log has entries 1..last
//	      catch-up-bytes= database-bytes=                                      with a transport, and a WAL to read
//	      fast-failover                                                        with ranked campaigns
//	turn          one message per line of input, then the effects of the turn
//	stop
//	tally         what was counted since the last time
//	repeated      the number of repeated proposals since then
//	late-reads    whether a read was late since then
//
// Lines of a turn: propose NAME [size=N] [in-term=T] | conf ID | change add|learner|remove|update|promote ID |
// members N[l][n]... | reached N=TICKS | transfer TO NAME | read NAME | tick N | persisted N | published N |
// changed INDEX [node=N] [learner] | checkpointed INDEX | saved INDEX | pass INDEX | confirm INDEX | offer INDEX |
// log-read entries-from= entries-to= entries-term= log-term= | log-read gone |
// recv TYPE from=N term=N [index=] [commit=] [reject] [change=N] [empty] |
// quiet-read NAME | standing ID admitted|unchecked|far-behind|differs | those of failoverMessage and logOnlyMessage
//
// A member is written as its id, with an l behind it for a learner and an n for one that has told its name: 1n 2l.
// Before members are given, all voters of start have names.
type coreScript struct {
	core  *Core
	names map[uint64]string
	// reached are the ticks for which other members have been reached.
	reached map[proto.MemberID]int
	next    uint64
	out     strings.Builder
}

func (s *coreScript) run(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	s.out.Reset()
	switch d.Cmd {
	case "start":
		s.start(t, d)
		s.print(s.core.Advance())
	case "turn":
		for _, line := range strings.Split(strings.TrimSpace(d.Input), "\n") {
			s.message(t, line)
		}
		s.print(s.core.Advance())
	case "stop":
		s.print(s.core.Stop())
	case "tally":
		n := s.core.TakeTally()
		return fmt.Sprintf("{leaderChanges:%d failedProposals:%d slowReads:%d failedReads:%d lateTicks:%d}\n",
			n.LeaderChanges, n.FailedProposals, n.SlowReads, n.FailedReads, n.LateTicks)
	case "late-reads":
		return fmt.Sprintln(s.core.TakeTally().LateReads)
	case "repeated":
		return fmt.Sprintln(s.core.TakeTally().RepeatedProposals)
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	if s.out.Len() == 0 {
		return "nothing\n"
	}
	return s.out.String()
}

func (s *coreScript) start(t *testing.T, d *datadriven.TestData) {
	t.Helper()
	var term, commit, applied, last, snapshot uint64
	requestTicks, lax := 70, false
	voters := []uint64{1}
	for _, a := range d.CmdArgs {
		switch a.Key {
		case "voters":
			voters = nil
			for _, v := range a.Vals {
				voters = append(voters, number(t, v))
			}
		case "term":
			a.Scan(t, 0, &term)
		case "commit":
			a.Scan(t, 0, &commit)
		case "applied":
			a.Scan(t, 0, &applied)
		case "last":
			a.Scan(t, 0, &last)
		case "snapshot":
			a.Scan(t, 0, &snapshot)
		case "request-ticks":
			a.Scan(t, 0, &requestTicks)
		case "lax":
			lax = true
		}
	}
	s.begin(t, voters, term, commit, applied, last, snapshot, requestTicks, lax)
	if d.HasArg("catch-up-bytes") {
		s.withTransport(t, d)
	}
	s.core.cfg.FastFailover = d.HasArg("fast-failover")
}

// newCoreScript is a script of a lone member whose log has one entry, which is applied.
func newCoreScript(t *testing.T) *coreScript {
	t.Helper()
	s := &coreScript{}
	s.begin(t, []uint64{1}, 1, 1, 1, 1, 0, 70, false)
	s.core.Advance()
	return s
}

// turn hands the core messages and lets it execute them.
func (s *coreScript) turn(t *testing.T, lines ...string) {
	t.Helper()
	s.out.Reset()
	for _, line := range lines {
		s.message(t, line)
	}
	s.print(s.core.Advance())
}

func (s *coreScript) begin(t *testing.T, voters []uint64, term, commit, applied, last, snapshot uint64,
	requestTicks int, lax bool) {
	t.Helper()
	var entries []*raftpb.Entry
	for i := snapshot + 1; i <= last; i++ {
		entries = append(entries, fixture.PutEntry(i, term, fmt.Sprintf("old%d", i)))
	}
	hard := &raftpb.HardState{Term: &term, Vote: new(uint64(1)), Commit: &commit}
	s.names, s.next, s.reached = map[uint64]string{}, 1000, map[proto.MemberID]int{}
	members := &proto.Membership{}
	for _, v := range voters {
		members.Members = append(members.Members, proto.Member{ID: proto.MemberID(v), Name: "m"})
	}
	core, err := New(Config{
		Member: 1, ElectionTicks: 10, HeartbeatTicks: 1, RequestTicks: requestTicks,
		AppliedAtStart: proto.Index(applied), SnapshotCount: 10, CatchUpEntries: 5,
		SnapshotAtStart: proto.Index(snapshot),
		Log: NewMemLog(proto.Index(snapshot), proto.Term(term), hard,
			&raftpb.ConfState{Voters: voters}, entries),
		Logger:  quietLogger{},
		Members: members, Strict: !lax, HealthTicks: 50, LearnersMax: 1,
		Reached: func(id proto.MemberID) (int, bool) { ticks, now := s.reached[id]; return ticks, now },
		NextID:  func() uint64 { s.next++; return s.next },
	})
	if err != nil {
		t.Fatal(err)
	}
	s.core = core
}

func number(t *testing.T, text string) uint64 {
	t.Helper()
	var n uint64
	if _, err := fmt.Sscan(text, &n); err != nil {
		t.Fatalf("%q is no number", text)
	}
	return n
}

// message hands the core one message.
func (s *coreScript) message(t *testing.T, line string) {
	t.Helper()
	words := strings.Fields(line)
	args := map[string]string{}
	for _, w := range words[1:] {
		key, value, _ := strings.Cut(w, "=")
		args[key] = value
	}
	arg := func(key string) uint64 {
		if args[key] == "" {
			return 0
		}
		return number(t, args[key])
	}
	switch words[0] {
	case "propose":
		s.propose(words[1], int(arg("size")), proto.Term(arg("in-term")), args["revoke"] != "")
	case "conf":
		s.change("add", number(t, words[1]), fmt.Sprintf("conf%s", words[1]))
	case "change":
		s.change(words[1], number(t, words[2]), words[1]+words[2])
	case "members":
		s.core.Handle(&MembersChanged{scriptMembers(t, words[1:])})
	case "reached":
		for id, ticks := range args {
			s.reached[proto.MemberID(number(t, id))] = int(number(t, ticks))
		}
	case "transfer":
		s.core.Handle(&Transfer{To: proto.MemberID(number(t, words[1])), Answer: namedTransfer{s, words[2]}})
	case "read":
		s.core.Handle(&Read{Answer: namedRead{s, words[1]}})
	case "quiet-read":
		s.core.Handle(&Read{Answer: namedRead{s, words[1]}, Quiet: true})
	case "overlap-due":
		s.core.Handle(&OverlapDue{})
	case "unreachable":
		s.core.Handle(&Unreachable{proto.MemberID(number(t, words[1]))})
	case "tick":
		s.core.Handle(&Tick{int(number(t, words[1]))})
	case "persisted":
		s.core.Handle(&Persisted{number(t, words[1]), roomOf(args, arg)})
	case "published":
		s.core.Handle(&Published{proto.Index(number(t, words[1]))})
	case "changed":
		_, learner := args["learner"]
		s.changed(number(t, words[1]), arg("node"), learner)
	case "checkpointed":
		s.core.Handle(&Checkpointed{Index: proto.Index(number(t, words[1])), Term: 1, Membership: fixture.Membership(1)})
	case "saved":
		s.core.Handle(&SnapshotSaved{proto.Index(number(t, words[1]))})
	case "no-room-for-snapshot":
		s.core.Handle(&SnapshotFailed{proto.Index(number(t, words[1]))})
	case "offer":
		s.offer(proto.Index(number(t, words[1])))
	case "log-read":
		s.logRead(args, arg)
	case "pass":
		s.pass(number(t, words[1]))
	case "confirm":
		s.core.Handle(&ConfirmCommit{Index: proto.Index(number(t, words[1])), Done: func(error) {}})
	case "standing":
		s.setDataStatus(proto.MemberID(number(t, words[1])), words[2])
	case "recv":
		s.receive(words[1], args, arg)
	default:
		if !s.failoverMessage(t, words, arg) && !s.logOnlyMessage(t, words) {
			t.Fatalf("unknown message %q", line)
		}
	}
}

// receive hands the core a message of another member.
func (s *coreScript) receive(name string, args map[string]string, arg func(string) uint64) {
	_, reject := args["reject"]
	kind := raftpb.MessageType(raftpb.MessageType_value[name])
	m := &raftpb.Message{Type: &kind, From: new(arg("from")), To: new(uint64(1)), Term: new(arg("term")),
		Index: new(arg("index")), LogTerm: new(arg("log-term")), Commit: new(arg("commit")), Reject: &reject}
	if args["context"] == "beat" { // the reader's position in the leader's queue, as the heartbeat carried it
		m.Context = []byte{byte(arg("position")), 0, 0, 0, 0, 0, 0, 0}
	}
	for i := arg("entries-from"); i != 0 && i <= arg("entries-to"); i++ {
		m.Entries = append(m.Entries, fixture.PutEntry(i, arg("entries-term"), "e"))
	}
	if _, empty := args["empty"]; empty {
		m.Entries[0].Data = nil
	}
	if size := arg("size"); size != 0 {
		m.Entries = append(m.Entries, fixture.PutEntry(0, 0, strings.Repeat("e", int(size))))
	}
	if node := arg("change"); node != 0 {
		m.Entries = append(m.Entries, s.changeEntry("learner", node))
	}
	s.addRepeatArguments(m, args)
	addLogOnlyArguments(m, args, arg)
	s.core.Handle(&Receive{m})
}

// offer offers a snapshot of member 2 in term 1.
func (s *coreScript) offer(index proto.Index) {
	s.core.Handle(&OfferSnapshot{Install: &proto.Install{Index: index, Term: 1}, Message: &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(1)),
		Snapshot: membership.SnapshotOf(membership.DatabaseState{Index: index, Term: 1,
			Membership: fixture.Membership(1, 2, 3)})}})
}

// pass asks for a snapshot past an index.
func (s *coreScript) pass(index uint64) {
	s.core.Handle(&PassSnapshot{Index: proto.Index(index), Done: func(err error) {
		fmt.Fprintf(&s.out, "passed %d: %v\n", index, err)
	}})
}

// propose proposes a put, or with revoke something of the same size that counts as the end of a lease.
func (s *coreScript) propose(name string, size int, term proto.Term, revoke bool) {
	s.next++
	s.names[s.next] = name
	request := &etcdserverpb.InternalRaftRequest{Put: &etcdserverpb.PutRequest{}}
	if revoke {
		request = &etcdserverpb.InternalRaftRequest{LeaseRevoke: &etcdserverpb.LeaseRevokeRequest{}}
	}
	s.core.Handle(&Propose{ID: s.next, Request: request,
		Entry:  &raftpb.Entry{Data: fixture.EncodedPut(s.next, name, size)},
		Answer: namedAnswer{s, name}, Term: term})
}

// roomOf is the room that a completion tells of: room=N reserve=N segment=N release=N full=yes. Without room there is
// no limit.
func roomOf(args map[string]string, arg func(string) uint64) walactor.FreeSpace {
	_, limited := args["room"]
	return walactor.FreeSpace{Limited: limited, Bytes: int64(arg("room")), Reserve: int64(arg("reserve")),
		Segment: int64(arg("segment")), Release: proto.Index(arg("release")), Full: args["full"] != ""}
}

// change asks for a change of the membership.
func (s *coreScript) change(verb string, node uint64, name string) {
	entry := s.changeEntry(verb, node)
	s.names[s.next] = name
	s.core.Handle(&Propose{ID: s.next, Entry: entry, Answer: namedAnswer{s, name},
		change: &MemberChange{Kind: changeKinds[verb], ID: proto.MemberID(node), Promotes: verb == "promote",
			entry: confChangeIn(entry)}})
}

// confChangeIn decodes an entry.
func confChangeIn(e *raftpb.Entry) *raftpb.ConfChange {
	var cc raftpb.ConfChange
	if err := pb.Unmarshal(e.Data, &cc); err != nil {
		panic(err)
	}
	return &cc
}

var changeKinds = map[string]raftpb.ConfChangeType{
	"add": raftpb.ConfChangeAddNode, "learner": raftpb.ConfChangeAddLearnerNode, "remove": raftpb.ConfChangeRemoveNode,
	"update": raftpb.ConfChangeUpdateNode, "promote": raftpb.ConfChangeAddNode,
}

func (s *coreScript) changeEntry(verb string, node uint64) *raftpb.Entry {
	s.next++
	id := s.next
	member := membership.EncodeMember(&proto.Member{ID: proto.MemberID(node), IsLearner: verb == "learner"})
	if verb == "promote" {
		member = membership.EncodePromotion(proto.MemberID(node))
	}
	data, err := pb.Marshal(&raftpb.ConfChange{Id: &id, Type: changeKinds[verb].Enum(), NodeId: &node, Context: member})
	if err != nil {
		panic(err)
	}
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
}

// scriptMembers reads members.
func scriptMembers(t *testing.T, words []string) *proto.Membership {
	t.Helper()
	m := &proto.Membership{}
	for _, w := range words {
		if id, removed := strings.CutPrefix(w, "-"); removed {
			m.Removed = append(m.Removed, proto.MemberID(number(t, id)))
			continue
		}
		id := strings.TrimRight(w, "ln")
		member := proto.Member{ID: proto.MemberID(number(t, id)), IsLearner: strings.Contains(w, "l")}
		if strings.Contains(w, "n") {
			member.Name = "m"
		}
		m.Members = append(m.Members, member)
	}
	return m
}

func (s *coreScript) changed(index, node uint64, learner bool) {
	m := &ConfChanged{Index: proto.Index(index), Result: &proto.Result{}}
	m.Change = &raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &node}
	if learner {
		m.Change.Type = raftpb.ConfChangeAddLearnerNode.Enum()
	}
	if node == 0 {
		m.Err, m.Result = rafterr.ErrMemberExists, nil
	}
	s.core.Handle(m)
}

// namedAnswer and namedRead print what they are answered.
type namedAnswer struct {
	s    *coreScript
	name string
}

func (a namedAnswer) Send(*proto.Result) { fmt.Fprintf(&a.s.out, "answer %s: ok\n", a.name) }
func (a namedAnswer) Fail(err error)     { fmt.Fprintf(&a.s.out, "answer %s: %v\n", a.name, err) }

type namedRead struct {
	s    *coreScript
	name string
}

func (a namedRead) Send(i proto.Index) { fmt.Fprintf(&a.s.out, "read %s: index %d\n", a.name, i) }
func (a namedRead) Fail(err error)     { fmt.Fprintf(&a.s.out, "read %s: %v\n", a.name, err) }

// namedTransfer prints what it is answered.
type namedTransfer struct {
	s    *coreScript
	name string
}

func (a namedTransfer) Send(struct{})  { fmt.Fprintf(&a.s.out, "transfer %s: done\n", a.name) }
func (a namedTransfer) Fail(err error) { fmt.Fprintf(&a.s.out, "transfer %s: %v\n", a.name, err) }

// print writes the effects in their order.
func (s *coreScript) print(effects []Effect) {
	for _, e := range effects {
		switch e := e.(type) {
		case PublishStatus:
			v := e.View.Status
			fmt.Fprintf(&s.out, "publish term=%d leader=%d commit=%d applied=%d", v.Term, v.Leader, v.Commit, v.Applied)
			for _, f := range []struct {
				on   bool
				text string
			}{
				{v.LeaderTerm != 0, fmt.Sprintf(" leader-term=%d", v.LeaderTerm)}, {v.Ready, " ready"},
				{e.View.Readable, " readable"}, {v.Learner, " learner"},
				{v.DiskStalledTicks != 0, fmt.Sprintf(" stalled=%d", v.DiskStalledTicks)}, {v.LogFull, " log-full"},
			} {
				if f.on {
					s.out.WriteString(f.text)
				}
			}
			s.out.WriteString("\n")
		case PersistLog:
			fmt.Fprintf(&s.out, "persist %d%s%s sync=%v\n", e.Append.Seq, hardText(e.Append.HardState),
				s.entries(e.Append.Entries), e.Append.MustSync)
		case ConfirmLog:
			fmt.Fprintf(&s.out, "confirm commit >= %d\n", e.Confirm.Index)
		case SaveSnapshot:
			fmt.Fprintf(&s.out, "save snapshot %d term %d\n", e.Snapshot.Record.Index, e.Snapshot.Record.Term)
		case HandOver:
			s.handOver(e.Work)
		case SendPeers:
			for _, m := range e.Messages {
				fmt.Fprintf(&s.out, "send %v to %d term=%d index=%d commit=%d%s\n", m.GetType(), m.GetTo(), m.GetTerm(),
					m.GetIndex(), m.GetCommit(), s.entries(m.GetEntries()))
			}
		case Refuse:
			e.Answer.Fail(e.Err)
		case Accept:
			e.Answer.Send(e.Result)
		case ArmOverlap:
			fmt.Fprintf(&s.out, "pause overlapping rounds x%d\n", e.Rounds)
		case RespondToReads:
			RespondToAll(e)
		case RespondToTransfer:
			if e.Err != nil {
				e.Answer.Fail(e.Err)
			} else {
				e.Answer.Send(struct{}{})
			}
		case RespondToPass:
			e.Done(e.Err)
		case NoteLeader:
			fmt.Fprintf(&s.out, "note term %d leader %v\n", e.Term, e.Leader)
		case NoteStall:
			fmt.Fprintf(&s.out, "note stall %d\n", e.Ticks)
		case NoteSlowLeader:
			fmt.Fprintf(&s.out, "note slow leader to=%v silent=%d others=%d\n", e.To, e.Silent, e.Others)
		case NoteSpace:
			fmt.Fprintf(&s.out, "note space refused=%v room=%d\n", e.Refused, e.Bytes)
		case NoteSnapshot:
			fmt.Fprintf(&s.out, "note snapshot %d\n", e.Index)
		case RespondToOffer:
			fmt.Fprintf(&s.out, "snapshot taken=%t\n", e.Taken)
		case NoteUnchecked:
			fmt.Fprintf(&s.out, "note unchecked %v\n", e.Peer)
		case NoteInstalled:
			fmt.Fprintf(&s.out, "note installed %d\n", e.Index)
		default:
			s.printWALEffect(e)
		}
	}
}

func hardText(h *raftpb.HardState) string {
	if h == nil {
		return ""
	}
	return fmt.Sprintf(" hard{term=%d vote=%d commit=%d}", h.GetTerm(), h.GetVote(), h.GetCommit())
}

func (s *coreScript) entries(entries []*raftpb.Entry) string {
	var b strings.Builder
	for _, e := range entries {
		fmt.Fprintf(&b, " %d/%d:%s", e.GetTerm(), e.GetIndex(), s.entryName(e))
	}
	return b.String()
}

func (s *coreScript) entryName(e *raftpb.Entry) string {
	if len(e.Data) == 0 {
		return "empty"
	}
	if e.GetType() == raftpb.EntryConfChange {
		return "conf"
	}
	if name := s.names[logentry.RequestIDOf(e.Data)]; name != "" {
		return name
	}
	return "other"
}

func (s *coreScript) handOver(w *ApplyWork) {
	if w.MachineLost {
		s.out.WriteString("apply without a machine\n")
		return
	}
	if w.Install != nil {
		fmt.Fprintf(&s.out, "install %d\n", w.Install.Index)
		return
	}
	fmt.Fprintf(&s.out, "apply%s", s.entries(w.Entries))
	waiters := 0
	for _, m := range w.Waiters {
		if m != nil {
			waiters++
		}
	}
	fmt.Fprintf(&s.out, " waiters=%d\n", waiters)
}

type quietLogger struct{}

func (quietLogger) Debug(...any)                   {}
func (quietLogger) Debugf(string, ...any)          {}
func (quietLogger) Info(...any)                    {}
func (quietLogger) Infof(string, ...any)           {}
func (quietLogger) Warning(...any)                 {}
func (quietLogger) Warningf(string, ...any)        {}
func (quietLogger) Error(...any)                   {}
func (quietLogger) Errorf(string, ...any)          {}
func (quietLogger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (quietLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (quietLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (quietLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
