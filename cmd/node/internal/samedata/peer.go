package samedata

import (
	"cmp"

	"troupe/proto"
)

// state is the progress of the data comparison with one peer. The states form four groups:
//
//	unchecked → running → overdue        raft does not exchange messages with the peer yet
//	unproved, silent, blind, farBehind   the peer is admitted to raft, and the comparison is repeated
//	agrees, opaque                       the peer is admitted to raft, and the result is final
//	differs, predecessor, gone           the peer is shut out of raft
//
// A response normally moves a peer out of the first group, and can move it from the second group to the third or
// fourth. An overdue peer that keeps sending messages becomes silent. Just before this member serves, agrees goes back
// to unproved for one more comparison. When a peer restarts, its state returns to unchecked.
type state uint8

const (
	// An unchecked peer has not responded to a comparison since this member or the peer started.
	unchecked state = iota
	// A running peer has recently sent a message, but has not responded to the comparison yet. It becomes overdue when the
	// timeout for its response has passed.
	running
	overdue

	// An unproved peer has responded and no difference was found, but the agreement is not final yet.
	unproved
	// A silent peer has not responded to the last comparison request.
	silent
	// A blind peer has responded, but no comparison was possible, because the peer or this member has lost its database.
	blind
	// A farBehind peer has last responded with a revision that this member has compacted. Its data has not matched at any
	// revision yet, and it has not caught up.
	farBehind

	// A peer in the state agrees has the same data as this member. An opaque peer runs a program that does not support the
	// comparison, such as etcd. The retry timer repeats the comparison for neither.
	agrees
	opaque

	// A peer in the state differs has different data. It is queried only to detect that it has restarted.
	differs
	// A predecessor peer has different data, because this member was restored and the peer still has the data from before
	// the restore.
	predecessor
	// A gone peer was found to have different data, but does not respond at present. An operator may have corrected its
	// data since.
	gone
)

func (s state) awaitsResponse() bool { return s <= overdue }
func (s state) provisional() bool    { return unproved <= s && s <= farBehind }
func (s state) settled() bool        { return s == agrees || s == opaque }
func (s state) admitted() bool       { return s.provisional() || s.settled() }
func (s state) shutOut() bool        { return s >= differs }

type peer struct {
	proto.Member
	state
	// run is the peer's last known run ID, which changes at each of its starts. The fields level, agreedAt and proof apply
	// only to that run.
	run string
	// level is the index and the revision that both this member and the peer must reach before an agreement is final.
	level    position
	agreedAt proto.Revision
	proof    string
	// asks counts the comparisons with this peer that are in progress.
	asks int
}

// noteRun records the peer's run ID, which changes at each of its starts. If the ID has changed, the peer has
// restarted, so noteRun discards the results for the earlier run and this member compares again. It is not enough that
// the restarted peer compares: if revisions are compacted, only the side that is behind can prove a difference.
func (p *peer) noteRun(run string) {
	if p.run == run {
		return
	}
	if p.run != "" || !p.provisional() {
		p.state = unchecked
	}
	p.run = run
	p.level = position{}
	p.agreedAt = 0
	p.proof = ""
}

// noteSilence updates the state after the peer has failed to respond to a comparison request.
func (p *peer) noteSilence() {
	switch {
	case p.state == unproved, p.state == farBehind:
		p.state = silent
	case p.shutOut():
		p.state = gone
	}
}

// noteResponse updates the state after a comparison that has found no difference.
func (p *peer) noteResponse(m compared) {
	// A client may compact at the newest revision faster than members respond, so this member may have compacted a healthy
	// peer's revision at every comparison. Such a peer would stay in the state farBehind forever, and could not lead. So
	// it counts as caught up once both sides have applied p.level.applied, the index that the side which was ahead had
	// reached earlier.
	caughtUp := p.level.applied != 0 && m.lower >= p.level.applied
	p.level.applied = cmp.Or(p.level.applied, m.higher.applied)
	p.level.revision = cmp.Or(p.level.revision, m.higher.revision)
	p.agreedAt = max(p.agreedAt, m.agreedAt)
	final := m.agreedAt != 0 && m.agreedAt >= p.level.revision && m.lower >= p.level.applied && !m.usersPending
	switch {
	case m.blind:
		p.state = blind
	case final:
		p.state = agrees
	case m.farBehind && p.agreedAt == 0 && !caughtUp:
		p.state = farBehind
	default:
		p.state = unproved
	}
}

func (p *peer) result() peerResult {
	switch {
	case p.shutOut():
		return peerResult{dataStatus: proto.PeerDiffers, name: cmp.Or(p.Name, p.ID.String()), run: p.run, proof: p.proof}
	case p.awaitsResponse():
		return peerResult{dataStatus: proto.PeerUnchecked}
	case p.state == farBehind:
		return peerResult{dataStatus: proto.PeerFarBehind}
	case p.state == agrees:
		return peerResult{dataStatus: proto.PeerAdmitted, agreedRun: p.run}
	}
	return peerResult{dataStatus: proto.PeerAdmitted}
}
