package samedata

import (
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

type message interface{ isMessage() }

type (
	// observed begins each turn.
	observed struct {
		// members is nil until the first configuration is applied.
		members *proto.Membership
		applied proto.Index
		// replaying says that committed entries are still to be applied, which may change the members.
		replaying bool
		// responseTimeout is how long a peer that runs may take to answer.
		responseTimeout time.Duration
	}
	// heard says that raft has dropped a message of an unchecked peer. It may be dropped, since more follow.
	heard struct{ peer proto.MemberID }
	// questioned says that a peer has asked about this member's data. It may be dropped, since the peer asks again.
	questioned struct{ peerapi.Comparer }
	// compared is the end of an ask.
	compared struct {
		peer proto.MemberID
		// run is the peer's, or "" if it has not answered. assumed is ask.run.
		run, assumed  string
		cannotCompare bool
		// blind says that either side has lost its database, and farBehind that the peer's revision is compacted here.
		blind, farBehind bool
		// listsAsStarted says that the peer knows this member's client URLs.
		listsAsStarted bool
		// late says that the question has waited for the peer, and both have passed the revision that it has named.
		late bool
		// usersPending says that the users could not be compared, because one side has yet to apply a change.
		usersPending bool
		// proof says how the data differs, or is "".
		proof string
		// lower is the smaller of the two applied indexes, and higher has the greater index and the greater revision.
		lower  proto.Index
		higher position
		// agreedAt is 0 unless the data is the same.
		agreedAt proto.Revision
	}
	// called says that a member of another cluster has called from url. It may be dropped, since more calls follow.
	called struct{ url string }
	// callerAnswered is the end of an askCaller. otherCluster is zero unless the caller's cluster is one.
	callerAnswered struct {
		early bool
		otherCluster
	}
	// awaited comes once, when the member has caught up. It is answered when the member may serve.
	awaited struct{ reply actors.Reply[struct{}] }
	due     struct{ timer }
)

func (observed) isMessage()       {}
func (heard) isMessage()          {}
func (questioned) isMessage()     {}
func (compared) isMessage()       {}
func (called) isMessage()         {}
func (callerAnswered) isMessage() {}
func (awaited) isMessage()        {}
func (due) isMessage()            {}

// Abort implements actors.Aborter.
func (m awaited) Abort(err error) { m.reply.Fail(err) }

// otherCluster is another cluster that serves and lists this member, with the peer URL of one of its members.
type otherCluster struct {
	cluster proto.ClusterID
	url     string
}

// timer names a timer. Arming it again replaces it.
type timer struct {
	kind timerKind
	peer proto.MemberID
}

type timerKind uint8

const (
	// retryTimer ends the pause before a peer is asked again.
	retryTimer timerKind = iota
	// admitTimer ends the wait for an unchecked peer that runs, and serveTimer the wait before the member serves.
	admitTimer
	serveTimer
	// listenTimer ends a sole voter's wait for calls, and callersTimer the pause before it asks a caller again.
	listenTimer
	callersTimer
	// otherClusterTimer ends the report of a rival that no longer answers.
	otherClusterTimer
)

type effect interface{ isEffect() }

type (
	// ask starts a comparison.
	ask struct {
		peer proto.Member
		// run, level and agreedAt are those of the core's peer. contradicts is run if that is known to differ.
		run, contradicts string
		level            proto.Index
		agreedAt         proto.Revision
		// unheard says that the peer is unchecked, and not known to run.
		unheard bool
		// users says that the users are compared too.
		users bool
	}
	// askCaller asks a member of another cluster whether it lists this one.
	askCaller struct {
		url  string
		self proto.Member
		// early says that the member waits for the answer before it serves, and empty that it has also just been founded.
		early, empty bool
	}
	arm struct {
		timer
		after time.Duration
	}
	// publish replaces what raft and the peers are told. It lists the peers that are not admitted.
	publish struct{ peers map[proto.MemberID]peerResult }
	// noteDifference logs that a peer is shut out.
	noteDifference struct{ peerResult }
	// noteOtherCluster reports a rival, or with zero that it is gone.
	noteOtherCluster struct{ otherCluster }
	// release lets the member serve.
	release struct{}
	// stop ends the member, whose data is not its cluster's.
	stop struct{ cause error }
)

func (ask) isEffect()              {}
func (askCaller) isEffect()        {}
func (arm) isEffect()              {}
func (publish) isEffect()          {}
func (noteDifference) isEffect()   {}
func (noteOtherCluster) isEffect() {}
func (release) isEffect()          {}
func (stop) isEffect()             {}

// peerResult is what is published about a peer. run and proof are empty unless it differs.
type peerResult struct {
	dataStatus       proto.PeerDataStatus
	name, run, proof string
	// agreedRun is the run that has agreed, if any.
	agreedRun string
}
