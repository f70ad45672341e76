package samedata

import (
	"cmp"

	"troupe/proto"
)

// state is how far the comparison with a peer has come.
//
//	unchecked → running → overdue        raft does not talk to it yet
//	unproved, silent, blind, farBehind   admitted, and asked again
//	agrees, opaque                       admitted for good
//	differs, predecessor, gone           shut out
//
// Any answer leads from the first two lines to a later one. A new run of the peer leads back to unchecked.
type state uint8

const (
	// unchecked has not answered since this member or the peer started.
	unchecked state = iota
	// running has lately been heard, and overdue has had the time to answer since.
	running
	overdue

	// unproved has answered without a difference, but the agreement is not final.
	unproved
	// silent has not answered the last question.
	silent
	// blind has given an answer that could not be used, because either side has lost its database.
	blind
	// farBehind has neither agreed nor caught up, and has last answered with a revision that is compacted here.
	farBehind

	// agrees has the same data, and opaque runs a program that cannot tell. Neither is asked again.
	agrees
	opaque

	// differs is asked only to learn whether it has started again.
	differs
	// predecessor differs, because it is from before this member's restore.
	predecessor
	// gone has differed, but does not answer. It may have been put right since.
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
	// run is the peer's last known one. The following three fields are about that run.
	run string
	// level is what both must have reached for an agreement to be final.
	level    position
	agreedAt proto.Revision
	proof    string
	// asks counts the running comparisons.
	asks int
}

// noteRun forgets what was known about an earlier run. Both sides must compare, because only the one that is behind
// can find a proof where revisions are compacted.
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

// noteSilence takes a question that got no answer.
func (p *peer) noteSilence() {
	switch {
	case p.state == unproved, p.state == farBehind:
		p.state = silent
	case p.shutOut():
		p.state = gone
	}
}

// noteResponse takes an answer that shows no difference.
func (p *peer) noteResponse(m compared) {
	// A client may compact at the newest revision faster than members answer, which puts a sound peer behind for good.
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
