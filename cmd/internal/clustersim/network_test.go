package clustersim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing/iotest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
)

const (
	// membersMax is five founders and one replacement. Member IDs count from 1.
	membersMax = 6
	// machinesMax lets a cluster grow and shrink a few times. An ID is never used again.
	machinesMax = 12
)

// link is one direction between two members.
type link struct {
	cutUntil time.Duration
	// refuses says that the sender notices the cut. Otherwise its messages vanish.
	refuses bool
	// lastArrival keeps messages in order, except those that are delayed on purpose.
	lastArrival time.Duration
	// asked means that the last append or snapshot was the empty append that begins a catch-up from the WAL.
	asked bool
}

// noteCatchUp counts how the catch-ups from the WAL go on.
func (p *process) noteCatchUp(l *link, m *raftpb.Message) {
	w := p.w
	switch kind := m.GetType(); {
	case kind != raftpb.MsgApp && kind != raftpb.MsgSnap:
		return
	case l.asked && kind == raftpb.MsgSnap:
		w.count["snapshot in place of the WAL"]++
	case l.asked && len(m.GetEntries()) > 0:
		w.count["catch-up from the WAL"]++
		if p.damage != nil {
			w.count["damaged member sends its WAL"]++
		}
	}
	l.asked = m.GetType() == raftpb.MsgApp && m.GetIndex() == 0 && len(m.GetEntries()) == 0
}

func (w *world) link(from, to proto.MemberID) *link {
	return &w.links[w.machine(from).ID-1][w.machine(to).ID-1]
}

// machine returns the machine of that number, or the one at the URL of a member with a random ID.
func (w *world) machine(id proto.MemberID) *member {
	if id > machinesMax {
		return w.forming.machines[id]
	}
	return w.members[id-1]
}

// raftID is the machine's number, unless the member has drawn its ID.
func (p *process) raftID() proto.MemberID {
	if p.w.forming == nil {
		return p.ID
	}
	return p.troupe.Meta.Member
}

func (w *world) isCut(from, to proto.MemberID) bool { return w.now() < w.link(from, to).cutUntil }

// listener returns the process that accepts a member's messages, or nil.
func (w *world) listener(id proto.MemberID) *process {
	if p := w.machine(id).process; p != nil && p.listens() && (id <= machinesMax || id == p.raftID()) {
		return p
	}
	return nil
}

func (p *process) listens() bool { return !p.dead && p.troupe != nil && !p.outOfRaft }

// peer is listener, except that it refuses another cluster as the transport does. An ID that was offered to a founder
// can come to be listed by two clusters.
func (p *process) peer(id proto.MemberID) *process {
	peer := p.w.listener(id)
	switch {
	case peer == nil, p.w.accidents == nil && !p.w.restoredSince:
	case p.troupe == nil:
		return nil
	case peer.troupe.Meta.Cluster != p.troupe.Meta.Cluster:
		peer.troupe.Compare.CalledFrom(p.PeerURLs[0])
		return nil
	}
	return peer
}

func (p *process) SetMembers(m *proto.Membership) {
	if p.members = m; p.w.forming != nil && m != nil {
		p.w.learnAddresses(m.Members)
	}
}

func (*process) IsEtcd(proto.MemberID) bool { return false }

func (p *process) Reached(id proto.MemberID) (time.Duration, bool) {
	w, peer := p.w, p.peer(id)
	if peer == nil {
		return 0, false
	}
	since := w.now() - max(p.startedAt, peer.startedAt, w.link(p.ID, id).cutUntil, w.link(id, p.ID).cutUntil)
	return max(0, since), since >= 0
}

func (p *process) Send(messages []*raftpb.Message) {
	w := p.w
	for _, m := range messages {
		to := proto.MemberID(m.GetTo())
		w.traceMessage(m)
		p.noteCatchUp(w.link(p.ID, to), m)
		p.checkTransfer(m)
		w.noteCampaign(m)
		p.watchSent(m)
		p.checkVote(m)
		p.watchComeback(m)
		p.sendAsOld(m)
		switch peer := p.peer(to); {
		case p.intercept(m), p.delayProposal(m):
		case m.GetType() == raftpb.MsgSnap:
			w.spawn(p, func() { p.troupe.Raft.ReportSnapshot(to, p.sendSnapshot(m)) })
		case peer == nil || w.isCut(p.ID, to) && w.link(p.ID, to).refuses:
			p.troupe.Raft.ReportUnreachable(to)
			if m.GetType() == raftpb.MsgProp {
				w.count["proposal returned"]++
				p.troupe.Raft.ReportUndelivered(m)
			}
		case w.isCut(p.ID, to):
		case m.GetType() == raftpb.MsgApp && len(m.GetEntries()) > 0 && w.now() < peer.throttledUntil:
		case w.glitch():
			w.count["message lost"]++
		case m.GetType() == raftpb.MsgProp: // never duplicated; the leader writes to its entries
			p.transmit(peer, gproto.CloneOf(m))
		default:
			if w.glitch() {
				w.count["message duplicated"]++
				p.transmit(peer, gproto.CloneOf(m))
			}
			p.transmit(peer, m)
		}
	}
}

func (w *world) glitch() bool { return w.chaotic() && w.oneIn(w.glitchOdds) }

// roundTripMax is the slowest network on which the default timeouts must work.
const roundTripMax = 600 * time.Millisecond

// distance is what a slow network adds to the way of one message. Up to a quarter of it is jitter.
func (w *world) distance() time.Duration {
	if w.now() >= w.slowNetworkUntil {
		return 0
	}
	return w.roundTrip/2 - w.upTo(w.roundTrip/8+1)
}

func (p *process) transmit(peer *process, m *raftpb.Message) {
	p.checkTransmitted(m)
	if !p.gather(peer, m) {
		p.deliver(peer, m)
	}
}

func (p *process) deliver(peer *process, m *raftpb.Message) {
	p.w.noteSuccessor(peer, m)
	w, l := p.w, p.w.link(p.ID, peer.ID)
	l.lastArrival = max(l.lastArrival, w.now()+w.upTo(w.latency)+w.distance())
	arrival := l.lastArrival
	if w.glitch() {
		arrival += w.upTo(w.upTo(2 * w.cfg.Election))
	}
	p.lastArrival = max(p.lastArrival, arrival)
	inOrder := l.lastArrival
	peer.AfterFunc(arrival-w.now(), func() {
		if peer.members != nil && slices.Contains(peer.members.Removed, p.raftID()) {
			by := peer.raftID()
			p.interrupt(func() { p.removedBy(by) })
			return
		}
		if inOrder < l.lastArrival && l.lastArrival < arrival {
			w.count["message overtaken"]++
		}
		peer.receive(m)
	})
}

// sendSnapshot transfers the database and reports whether the sender learns of a success.
func (p *process) sendSnapshot(m *raftpb.Message) bool {
	w, to := p.w, proto.MemberID(m.GetTo())
	snapshot, database, _, err := p.troupe.Raft.Snapshots().Open(context.Background())
	if err != nil {
		return false
	}
	content, err := io.ReadAll(database)
	if err := errors.Join(err, database.Close()); err != nil {
		w.fail(noFailStop, "%s cannot read its snapshot: %v", p.Name, err)
	}
	w.sleep(w.upTo(10 * w.latency))
	w.eventually(time.Minute, func() bool { return w.now() >= w.machine(to).throttledUntil })
	peer := p.peer(to)
	if peer == nil || w.isCut(p.ID, to) {
		return false
	}
	var body io.Reader = bytes.NewReader(content)
	if w.chaotic() && w.oneIn(7) {
		w.note("snapshot cut short", peer.member)
		body = io.MultiReader(io.LimitReader(body, int64(len(content)/2)), iotest.ErrReader(io.ErrUnexpectedEOF))
	} else if w.chaotic() && w.oneIn(3) {
		peer.crashIn = 1 + w.random.IntN(16)
	}
	if r := w.strangers; r != nil && r.parted {
		r.sentSnapshots = append(r.sentSnapshots, peer.member)
	}
	done := false
	w.spawn(peer, func() {
		offer := &raftpb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Snapshot: snapshot}
		peer.receiving = true
		peer.proposals.offers++
		err = peer.troupe.Raft.Snapshots().Receive(context.Background(), offer, body)
		peer.proposals.offers--
		if err == nil && peer.damage != nil {
			w.note("damaged member gets a snapshot", peer.member)
		}
		done = true
	})
	w.eventually(5*time.Second, func() bool { return done || peer.dead })
	return done && err == nil && !w.isCut(to, p.ID)
}

// askLearner fetches a learner's policy. The zero policy stands for a failed request.
func (p *process) askLearner(m proto.Member, answer func(proto.LearnerPolicy)) {
	var policy proto.LearnerPolicy
	if _, reached := p.Reached(m.ID); reached && !p.w.listener(m.ID).paused && !p.w.glitch() {
		policy = p.w.listener(m.ID).learnerPolicy()
	}
	p.AfterFunc(p.w.upTo(2*p.w.latency), func() { answer(policy) })
}

// reportDown tells the witnesses that the suspect's process is gone, whether or not it is.
func (w *world) reportDown(suspect *process, kind string, witnesses []*member) {
	if w.forming != nil && suspect.troupe == nil {
		return
	}
	for _, m := range witnesses {
		if p := w.listener(m.ID); p != nil && p.ID != suspect.ID {
			p.AfterFunc(w.latency+w.upTo(w.latency), func() {
				if p.troupe.Raft.Status().Leader == suspect.raftID() {
					w.note(kind, m)
				}
				p.troupe.Raft.ReportDown(suspect.raftID())
			})
		}
	}
}
